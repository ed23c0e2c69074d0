import { median, spreadOf } from '../report/statistics.ts'

export type Figures = Record<string, number>

/**
 * The order of a round. It rotates, so that each takes every place in turn, and is reversed after each full rotation, so that nobody
 * always follows the same one.
 */
export function orderOf<T> (contenders: readonly T[], round: number): T[] {
  const first = round % contenders.length
  const order = [...contenders.slice(first), ...contenders.slice(0, first)]
  return Math.floor(round / contenders.length) % 2 === 1 && contenders.length > 2 ? order.reverse() : order
}

/** The median of each figure, and `spreadPercent`: the interquartile range of the `main` one, relative to its median. */
export function summarizeRounds (rounds: readonly Figures[], main: string): Figures {
  // A round in which nothing has completed has no latencies.
  const valuesOf = (key: string): number[] => rounds.map((round) => round[key]!).filter(Number.isFinite).sort((a, b) => a - b)
  const keys = [...new Set(rounds.flatMap(Object.keys))].filter((key) => valuesOf(key).length > 0)
  const spreadPercent = spreadOf(valuesOf(main))
  return {
    ...Object.fromEntries(keys.map((key) => [key, median(valuesOf(key))])),
    ...rounds.length > 1 && Number.isFinite(spreadPercent) ? { spreadPercent } : {}
  }
}
