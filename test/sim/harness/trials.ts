import { Random } from '../../../lib/tools/sim/random.ts'
import type { SimSettings } from './settings.ts'
import { seededStore } from './seeded-store.ts'

/**
 * What months do to a cluster, in minutes; and calls that few clients make. Each is drawn by itself, so that what else
 * a seed draws stays as it is.
 */
export interface Trials {
  /**
   * Clients also use sublevels, `has()`, `getSync()`, snapshots, iterators that seek or are read in part, and `clear()`
   * with a limit.
   */
  allCalls: boolean
  /** So many clients of each node read, decide and write, each in one transaction after the other. */
  transactions: number
  /** Stores have no snapshots. */
  plainStores: boolean
  /** Stores may read many keys later than the call. */
  lateReads: boolean
  /** Stores finish their calls in any order. */
  reorders: boolean
  /** The size of each node's read cache; 0: none. A store with `lateReads` has none either. */
  cacheBytes: number
  /** So many programs follow what happens, each on one node after the other. */
  consumers: number
  /** So many callers of each process want locks, and nothing else happens but that keys go; 0: a run of the other kind. */
  locks: number
  /**
   * In such a run: so large are the values of keys that go, and the log is small. So who was away for long gets a copy.
   */
  goingBytes: number
  /** Each process archives the log into a folder that all share, and nothing else happens but writes. */
  archive: boolean
  /** The second node has `reads: 'local'`. */
  localReads: boolean
  /** How likely it is, whenever a process has ended, that its options are others from then on. */
  optionMoves: number
  /** How often a machine gets another version of the program, of which there are some from the beginning; 0: all run the newest. */
  upgrades: number
  /** A power cut takes any of the unsynced writes of a store, not only the last ones. */
  holes: boolean
  /** So many epochs have gone by before anything else happens. */
  epochs: number
  /** Limits that are no options are so small that runs reach them. */
  smallLimits: boolean
  /** In the end, one machine is started so many times more, and has to need no more room and time for that. */
  starts: number
  /** After all faults, a value is written that takes several failure time-outs on its way. */
  largeValue: boolean
  /** After all faults, trouble that does not end, and under which the others get on; null: there is none. */
  chronic: ChronicSettings | null
}

export interface ChronicSettings {
  /**
   * The line of a machine flaps, or its process stands still, again and again; or that dies, or is closed in order, and
   * is started again.
   */
  kind: 'flap' | 'stutter' | 'die' | 'close'
  /** Whose. */
  whom: 'coordinator' | 'other'
  /** For how long each time, and after how long it begins again; in milliseconds. */
  forMs: number
  everyMs: number
  /** Another one is dead meanwhile, if the rest can go on without it. */
  dead: boolean
  /** Another one has the same trouble, if the rest can go on without both. */
  twice: boolean
}

export const noTrials: Trials = {
  allCalls: false,
  transactions: 0,
  plainStores: false,
  lateReads: false,
  reorders: false,
  cacheBytes: 0,
  consumers: 0,
  locks: 0,
  goingBytes: 0,
  archive: false,
  localReads: false,
  optionMoves: 0,
  upgrades: 0,
  holes: false,
  epochs: 0,
  smallLimits: false,
  starts: 0,
  largeValue: false,
  chronic: null
}

/** The settings for the store of `seededStore()`. */
export function storeTrials (seed: number): Pick<Trials, 'plainStores' | 'lateReads' | 'reorders'> {
  const { snapshots, ...timing } = seededStore(seed)
  return { plainStores: !snapshots, ...timing }
}

export function drawTrials (settings: SimSettings): void {
  const { seed, nodes, durability } = settings
  const calls = new Random(seed ^ 0xca11)
  settings.allCalls = calls.chance(0.4)
  settings.localReads = nodes > 1 && calls.chance(0.1)

  const levels = new Random(seed ^ 0x1e7e)
  if (levels.chance(0.2)) settings.upgrades = levels.pick([0.3, 1, 4])

  const random = new Random(seed ^ 0x1e55)
  if (random.chance(0.25)) settings.optionMoves = random.pick([0.2, 0.7])
  settings.holes = durability === 'disk' && random.chance(0.5)
  if (random.chance(0.2)) settings.faults.reopen = random.pick([0.3, 1, 4])
  if (random.chance(0.1)) settings.epochs = random.pick([1e6, 2 ** 32, 2 ** 45])
  if (random.chance(0.05)) settings.starts = 30
  if (nodes > 1 && random.chance(0.1)) settings.chronic = drawChronic(random, settings)
  settings.largeValue = random.chance(0.2)
  const deaths = new Random(seed ^ 0xdead)
  if (nodes > 1 && deaths.chance(0.1)) settings.chronic = drawDeaths(deaths, settings)
  const deals = new Random(seed ^ 0xdea1)
  if (deals.chance(0.4)) settings.transactions = deals.pick([1, 2, 5])
  Object.assign(settings, storeTrials(seed), { plainStores: deals.chance(0.15) })
  if (!settings.lateReads) settings.cacheBytes = new Random(seed ^ 0xcac4e).pick([0, 1024, 4096, 2 ** 20])
  settings.smallLimits = new Random(seed ^ 0x5a11).chance(0.2)
  const feeds = new Random(seed ^ 0xfeed5)
  if (feeds.chance(0.4)) settings.consumers = feeds.pick([1, 2, 4])
  const locks = new Random(seed ^ 0x10c65)
  if (locks.chance(0.1)) drawLocks(locks, settings)
  if (settings.locks > 0) settings.goingBytes = new Random(seed ^ 0xc0b1).pick([0, 0, 20_000])
  const archives = new Random(seed ^ 0xa4c41)
  if (settings.locks === 0 && archives.chance(0.03)) drawArchive(archives, settings)
  const slow = new Random(seed ^ 0x5104)
  if (settings.nodes > 2 && slow.chance(0.3)) drawSlowMembers(slow, settings)
}

/** A member is demoted long before it fails, and only a run that lasts sees it serve as a learner and be promoted. */
function drawSlowMembers (random: Random, settings: SimSettings): void {
  const isLong = settings.locks > 0 || settings.archive
  settings.faults.slowMember = random.pick([0.3, 1]) / (isLong ? 10 : 1)
  if (isLong) return
  const calm = random.pick([1, 10])
  for (const kind of Object.keys(settings.faults) as Array<keyof SimSettings['faults']>) {
    if (kind !== 'slowMember') settings.faults[kind] /= calm
  }
  settings.failureTimeoutMs = Math.max(settings.failureTimeoutMs, random.pick([1000, 5000]))
  settings.thinkMs = Math.max(settings.thinkMs, 100)
  settings.operations = Math.max(settings.operations, 400)
}

/** What a node owns, it loses after ten seconds: so these runs are long, and faults last longer. */
function drawLocks (random: Random, settings: SimSettings): void {
  const nodes = random.pick([1, 3, 3, 3, 5])
  // They last for long.
  for (const kind of Object.keys(settings.faults) as Array<keyof SimSettings['faults']>) settings.faults[kind] /= 30
  Object.assign(settings, {
    locks: random.pick([1, 2]),
    nodes,
    // Nobody's lock passes on where all wait for all.
    minConsensus: Array.from({ length: nodes }, () => random.below(Math.ceil(nodes / 2))),
    changes: null,
    observers: random.chance(0.3) ? { count: 1, knows: 'all', own: false, wipes: 0, walls: 0, images: 0, partial: 0 } : null,
    durability: 'disk',
    writeTimeoutMs: random.pick([2000, 10_000]),
    failureTimeoutMs: random.pick([1000, 1000, 5000]),
    delayMaxMs: random.pick([0.5, 20]),
    bandwidth: 100_000,
    syncMs: random.pick([0.1, 10]),
    driftMax: random.pick([0, 0.024]),
    queueMax: 100_000,
    foundingData: false,
    optionMoves: 0,
    brief: false
  })
}

/** The folder takes seconds, so faults last longer than it does. */
function drawArchive (random: Random, settings: SimSettings): void {
  const nodes = random.pick([1, 3, 3])
  for (const kind of Object.keys(settings.faults) as Array<keyof SimSettings['faults']>) settings.faults[kind] /= 10
  Object.assign(settings, {
    archive: true,
    nodes,
    minConsensus: Array.from({ length: nodes }, () => nodes === 1 ? 0 : 1),
    changes: null,
    observers: null,
    durability: 'disk',
    keys: 20,
    thinkMs: random.pick([10, 100]),
    valueBytesMax: random.pick([10, 300]),
    writeTimeoutMs: 2000,
    failureTimeoutMs: 1000,
    delayMaxMs: random.pick([0.5, 20]),
    bandwidth: 100_000,
    syncMs: random.pick([0.1, 10]),
    foundingData: false,
    optionMoves: 0,
    upgrades: 0,
    localReads: false,
    smallLimits: false,
    brief: false
  })
}

/** A supervisor starts it again, and it may not get far. */
function drawDeaths (random: Random, { failureTimeoutMs }: SimSettings): ChronicSettings {
  const forMs = random.pick([20, 100, 1000, 3 * failureTimeoutMs])
  return {
    kind: random.pick(['die', 'die', 'close']),
    whom: random.pick(['coordinator', 'other']),
    forMs,
    everyMs: forMs + random.pick([3, 30, 300, failureTimeoutMs, 4 * failureTimeoutMs]),
    dead: random.chance(0.3),
    twice: random.chance(0.5)
  }
}

/** Times follow the failure time-out, by which the nodes judge them. */
function drawChronic (random: Random, { failureTimeoutMs }: SimSettings): ChronicSettings {
  const kind = random.pick(['flap', 'stutter'] as const)
  const forMs = failureTimeoutMs * random.pick(kind === 'flap' ? [0.3, 1.5, 4] : [0.2, 0.4, 1.5])
  return {
    kind,
    whom: random.pick(['coordinator', 'other']),
    forMs,
    everyMs: forMs + random.pick([forMs, 4 * forMs, 20_000]),
    dead: kind === 'stutter' && forMs < failureTimeoutMs / 2 && random.chance(0.7),
    twice: false
  }
}
