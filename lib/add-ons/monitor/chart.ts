/** Line charts of the last ten minutes, with gaps for missing data. */
import { decimal, duration, timeOf } from './format.ts'
import type { Moment } from './history.ts'
import type { Html } from './html.ts'
import { html } from './html.ts'

const WINDOW_MS = 600_000
const TICK_MS = 120_000

type Line = [name: string, valueOf: (moment: Moment) => number | null]

interface Scale {
  /** The values marked on the axis, in ascending order. */
  readonly ticks: readonly number[]
  /** Maps a value to its height, from 0 at the bottom to 1 at the top. */
  readonly heightOf: (value: number) => number
}

interface Chart {
  readonly title: string
  readonly lines: readonly Line[]
  readonly scaleOf: (values: readonly number[]) => Scale
  readonly format: (value: number) => string
}

export function rateChart (name: string, at: number, history: readonly Moment[]): Html {
  return draw(at, history, {
    title: `Cluster write rate, seen by ${name}`,
    lines: [['last 5 s', ({ writesPerSecond }) => writesPerSecond]],
    scaleOf: linear,
    format: value => `${value < 10_000 ? decimal(value) : `${decimal(value / 1000)}k`}/s`
  })
}

export function latencyChart (name: string, at: number, history: readonly Moment[]): Html {
  return draw(at, history, {
    title: `Write latency on ${name}`,
    lines: [['median', ({ medianMs }) => medianMs], ['p99', ({ p99Ms }) => p99Ms]],
    scaleOf: logarithmic,
    format: duration
  })
}

/** A linear scale from 0 to a round number. */
function linear (values: readonly number[]): Scale {
  const peak = Math.max(1, ...values)
  const power = 10 ** Math.floor(Math.log10(peak))
  const top = power * ([1, 2, 4, 6, 8].find(factor => factor * power >= peak) ?? 10)
  return { ticks: [0, top / 2, top], heightOf: value => value / top }
}

/** Powers of ten: on a linear scale, one failover would flatten all other latencies. */
function logarithmic (values: readonly number[]): Scale {
  const low = Math.max(-1, Math.floor(Math.log10(Math.min(1, ...values))))
  const high = Math.ceil(Math.log10(Math.max(10, ...values)))
  return {
    ticks: Array.from({ length: high - low + 1 }, (_, i) => 10 ** (low + i)),
    heightOf: value => Math.max(0, (Math.log10(value) - low) / (high - low))
  }
}

function draw (at: number, history: readonly Moment[], { title, lines, scaleOf, format }: Chart): Html {
  const shown = history.filter(moment => moment.at <= at && at - moment.at <= WINDOW_MS)
  const values = lines.flatMap(([, valueOf]) => shown.flatMap(moment => valueOf(moment) ?? []))
  const { ticks, heightOf } = scaleOf(values)
  // Coordinates are percentages of the plot's size.
  const xOf = (time: number): string => (100 * (1 - (at - time) / WINDOW_MS)).toFixed(2)
  const yOf = (value: number): string => (100 * (1 - heightOf(value))).toFixed(1)

  const paths = lines.map(([, valueOf]) => {
    let isOn = false
    return html`<path d="${shown.map(moment => {
      const [value, wasOn] = [valueOf(moment), isOn]
      isOn = value !== null
      if (value === null) return ''
      const point = `${xOf(moment.at)} ${yOf(value)}`
      // A line of no length is drawn as a dot.
      return wasOn ? `L${point}` : `M${point}h0`
    })}"/>`
  })
  const yAxis = ticks.map(value => html`<line x2="100%" y1="${yOf(value)}%" y2="${yOf(value)}%"/><text x="-6" y="${
    yOf(value)}%" dy=".35em" text-anchor="end">${format(value)}</text>`)
  const times = Array.from({ length: WINDOW_MS / TICK_MS }, (_, i) => at - at % TICK_MS - i * TICK_MS).reverse()
  const xAxis = times.map(time => html`<line x1="${xOf(time)}%" x2="${xOf(time)}%" y2="100%"/><text x="${
    xOf(time)}%" y="100%" dy="1.5em" text-anchor="middle">${timeOf(time).slice(0, 5)}</text>`)

  const last = shown.at(-1)
  const legend = lines.map(([name, valueOf], i) => {
    const value = last === undefined ? null : valueOf(last)
    return html` <span class="${i === 0 ? 'one' : 'two'}">${name}: ${value === null ? '–' : format(value)}</span>`
  })
  const label = `${title}: ${values.length === 0 ? 'nothing yet' : `at most ${format(Math.max(...values))}`}`
  return html`<figure><figcaption><b>${title}</b><span>${legend}</span></figcaption>
<div class="plot"><svg role="img" aria-label="${label}"><g>${yAxis}</g><g>${xAxis}</g>
<svg viewBox="0 0 100 100" preserveAspectRatio="none">${paths}</svg></svg></div></figure>`
}
