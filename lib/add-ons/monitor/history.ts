import { unrefTimer } from '../../base/env.ts'
import type { Latency } from '../../base/latency.ts'
import type { ReplicatorStats } from '../../replicator/stats.ts'
import { missingMembers } from './absence.ts'
import type { MergedWrites } from './merged-writes.ts'
import { mergedBetween } from './merged-writes.ts'

const SAMPLE_MS = 5000
const SAMPLES_MAX = 121

/** A node's statistics over a few seconds. Unknown values are null. */
export interface Moment {
  /** The end of the interval, by the wall clock, in milliseconds. */
  at: number
  /** The whole cluster's write rate. */
  writesPerSecond: number | null
  /**
   * The median and 99th percentile latency of the writes called on this node or its clients, or coordinated here for
   * observers.
   */
  medianMs: number | null
  p99Ms: number | null
}

interface Sample {
  readonly at: number
  readonly committed: number
  /** Whether the node was ready, and not catching up. */
  readonly isCurrent: boolean
  readonly write: Latency
  readonly merged: number
}

/** Samples a node's statistics, keeping the last ten minutes. */
export class History {
  readonly #stats: () => ReplicatorStats
  readonly #merged: () => number
  readonly #samples: Sample[] = []
  #missing = new Map<string, number>()
  #timer: NodeJS.Timeout | null = null

  /** `merged` counts the merged writes of this node's clients. */
  constructor (stats: () => ReplicatorStats, merged = (): number => 0) {
    this.#merged = merged
    this.#stats = stats
  }

  /** Samples until the replicator closes, without keeping the process alive. */
  watch (): void {
    if (this.#timer !== null || this.#stats().status === 'closed') return
    this.#sample()
    this.#timer = unrefTimer(setInterval(() => { this.#sample() }, SAMPLE_MS))
  }

  stop (): void {
    if (this.#timer !== null) clearInterval(this.#timer)
    this.#timer = null
  }

  /** `others`: the merged writes of the other members, as they have just reported them. */
  moments (others: readonly MergedWrites[] = []): Moment[] {
    const now = Date.now()
    return this.#samples.slice(1).map((to, i) => {
      const from = this.#samples[i] as Sample
      const elsewhere = others.reduce((sum, points) => sum + mergedBetween(points, now - from.at, now - to.at), 0)
      return between(from, to, elsewhere)
    })
  }

  /** This node's merged write counts, for other monitors. Empty if none were merged. */
  get mergedWrites (): MergedWrites {
    const now = { at: Date.now(), merged: this.#merged() }
    const points = [...this.#samples, now]
    if (points.every(({ merged }) => merged === now.merged)) return []
    return points.map(({ at, merged }) => [now.at - at, merged])
  }

  /** The last minute as a single interval. */
  get lastMinute (): Moment | null {
    const last = this.#samples.at(-1)
    const first = this.#samples.at(-13) ?? this.#samples[0]
    return first === undefined || last === undefined || first === last ? null : between(first, last)
  }

  /** When this member was first seen missing, if it has been in each sample since. */
  missingSince (id: string): number | null {
    return this.#missing.get(id) ?? null
  }

  #sample (): void {
    const stats = this.#stats()
    const { committed, status, sync, latency } = stats
    const at = Date.now()
    this.#missing = new Map(missingMembers(stats).map(id => [id, this.#missing.get(id) ?? at]))
    const write = sumOf(latency.write, latency.observerWrite)
    this.#samples.push({ at, committed, isCurrent: status === 'ready' && sync === null, write, merged: this.#merged() })
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift()
  }
}

function sumOf (one: Latency, other: Latency): Latency {
  const atMost = one.atMost.map(([ms, count], i): [number, number] => [ms, count + (other.atMost[i]?.[1] ?? 0)])
  return { count: one.count + other.count, sumMs: one.sumMs + other.sumMs, atMost }
}

function between (from: Sample, to: Sample, mergedElsewhere = 0): Moment {
  const seconds = (to.at - from.at) / 1000
  const writes = to.committed - from.committed
  const all = writes + Math.max(0, to.merged - from.merged) + mergedElsewhere
  // Writes fetched during catch-up were made earlier, and would inflate the rate.
  const isLate = !from.isCurrent && writes > 0
  return {
    at: to.at,
    // After a restart, a node relearns its committed position, so the difference is meaningless.
    writesPerSecond: seconds <= 0 || writes < 0 || from.committed === 0 || isLate ? null : all / seconds,
    medianMs: quantile(from.write, to.write, 0.5),
    p99Ms: quantile(from.write, to.write, 0.99)
  }
}

/**
 * Estimates a quantile by linear interpolation within its bucket. Beyond the last bucket only the sum is known, so it
 * returns the lowest possible mean there.
 */
function quantile (from: Latency, to: Latency, share: number): number | null {
  const [all, sumMs] = [to.count - from.count, to.sumMs - from.sumMs]
  const wanted = all * share
  if (wanted <= 0 || sumMs < 0) return null
  let [below, belowMs, belowSumMs] = [0, 0, 0]
  for (const [i, [ms, count]] of to.atMost.entries()) {
    const here = count - (from.atMost[i]?.[1] ?? 0)
    // No write took longer than the sum, which is a tighter bound if only one write was slow.
    if (here >= wanted) return Math.min(sumMs, belowMs + (ms - belowMs) * (wanted - below) / (here - below))
    belowSumMs += (here - below) * ms
    below = here
    belowMs = ms
  }
  return Math.max(belowMs, (sumMs - belowSumMs) / (all - below))
}
