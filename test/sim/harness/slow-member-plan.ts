import { Random } from '../../../lib/tools/sim/random.ts'
import type { DiskLimits } from './bottlenecks.ts'

export type Trouble =
  | { readonly of: 'link', readonly mbit: number, readonly extraMs: number, readonly way: 'in' | 'out' | 'both', readonly isShared: boolean }
  | { readonly of: 'disk', readonly isUneven: boolean } & DiskLimits
  | { readonly of: 'process', readonly pauseMs: number, readonly runMs: number }

/** What happens in one run with a slow member. */
export interface SlowMemberPlan {
  readonly seed: number
  readonly nodes: number
  readonly hasAutopilot: boolean
  readonly roundTripMs: number
  /** A 'restarter' is a follower that was down and comes back slow, and a 'joiner' a new node. */
  readonly who: 'follower' | 'coordinator' | 'restarter' | 'joiner'
  readonly trouble: Trouble
  readonly slowMs: number
  /** The trouble comes and goes at this interval; 0 if it stays. */
  readonly flapMs: number
  /** Each healthy node puts a small value at this interval. */
  readonly smallEveryMs: number
  /** One healthy node also puts bursts of values, at once or one after the other. */
  readonly burst: { readonly bytes: number, readonly count: number, readonly everyMs: number, readonly isAtOnce: boolean }
  /** The size of the values that the slow member puts itself; 0 if it puts none. */
  readonly ownBytes: number
  /** Whether the healthy nodes hold locks and ephemeral keys. Such a node defers no applies. */
  readonly hasOwners: boolean
}

/** The bytes of all bursts of a run, which decide how much CPU time it takes. */
const BURSTS_BYTES = 12e6

export function drawPlan (seed: number): SlowMemberPlan {
  const random = new Random(seed)
  const who = random.pick(['follower', 'follower', 'follower', 'coordinator', 'coordinator', 'restarter', 'joiner'] as const)
  // A coordinator with a slow link is a documented exception.
  const of = random.pick(who === 'coordinator' ? ['disk', 'disk', 'process'] as const : ['link', 'link', 'disk', 'process'] as const)
  // The longer time outlasts the longest hold of a learner.
  const slowMs = random.chance(0.1) ? 75_000 : 20_000
  const roundTripMs = random.pick([0.5, 0.5, 2, 10, 40, 40, 150])
  const count = random.pick([1, 1, 3, 10])
  // At 150 ms, the first megabyte takes seconds in a healthy cluster, too: the send windows have to grow.
  const bytes = Math.min(roundTripMs > 40 ? Math.floor(1e5 / count) : 1e6, random.pick([100, 1e4, 1e5, 1e5, 1e6, 1e6]))
  const everyMs = Math.ceil(Math.max(between(random, 100 * count, 5000), bytes * count * slowMs / BURSTS_BYTES))
  return {
    seed,
    nodes: random.pick([3, 3, 3, 3, 4, 5]),
    hasAutopilot: random.chance(0.3),
    roundTripMs,
    who,
    trouble: drawTrouble(random, of),
    slowMs,
    flapMs: random.chance(0.2) ? between(random, 1000, 8000) : 0,
    smallEveryMs: random.pick([300, 300, 1100, 9000]),
    burst: { bytes, count, everyMs, isAtOnce: random.chance(0.5) },
    ownBytes: random.pick([0, 0, 100, bytes]),
    hasOwners: random.chance(0.5)
  }
}

function drawTrouble (random: Random, of: Trouble['of']): Trouble {
  if (of === 'process') return { of, pauseMs: between(random, 50, 7000), runMs: between(random, 10, 4000) }
  const isThin = random.chance(of === 'link' ? 0.75 : 0.3)
  if (of === 'disk') {
    const megabytesPerSecond = isThin ? between(random, 100, 5000) / 1000 : 500
    return { of, megabytesPerSecond, fsyncMs: isThin ? 5 : between(random, 100, 7000), isUneven: random.chance(0.3) }
  }
  return {
    of,
    mbit: isThin ? between(random, 250, 20_000) / 1000 : 1000,
    extraMs: isThin ? 0 : between(random, 30, 2000),
    way: random.pick(['in', 'out', 'both', 'both'] as const),
    isShared: random.chance(0.5)
  }
}

/** A whole number, with each order of magnitude equally likely. */
function between (random: Random, low: number, high: number): number {
  return Math.round(low * (high / low) ** random.next())
}
