import { compareBytes } from '../../base/bytes.ts'
import type { Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { sleep } from '../../base/wait.ts'
import type { MemberId } from '../../core/model/entry.ts'
import { SCRUB_LEVEL } from '../../core/model/level.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { holders, majority } from '../../core/model/view.ts'
import { HIDDEN_END } from '../../store/keys.ts'
import type { ScrubCalls } from './calls.ts'
import type { Comparer, RangeComparison } from './comparer.ts'
import { costOf } from './entries.ts'
import type { Pace, ScrubHost } from './host.ts'
import type { ScrubJobs } from './jobs.ts'
import type { RepairJournal } from './journal.ts'
import { JOURNAL_BYTES } from './journal.ts'
import { fullSpeed } from './pace.ts'
import { Tally } from './tally.ts'

export const ALL_DATA: KeyRange = [new Uint8Array(0), HIDDEN_END]

const RETRY_MS = 100
const RETRY_MAX_MS = 10_000
/** A comparison's timeout doubles with each retry, up to this many failure timeouts. */
const TIMEOUT_FACTOR_MAX = 64
/** The number of retries of a disputed range while a connected member has not voted. */
const DISPUTE_RETRIES = 3
/**
 * The minimum delay before an unfinished repair resumes. Rechecking disputed ranges takes at most a tenth of the time.
 */
const REPAIR_PAUSE_MS = 1000
const DISPUTE_PAUSE_FACTOR = 10

export interface PassOptions {
  readonly ranges: readonly KeyRange[]
  /** Who must take part for a comparison to count: a majority, or any peer. */
  readonly needs: 'majority' | 'anybody'
  /** A further condition for a comparison to count. */
  readonly accepts?: (step: RangeComparison) => boolean
  /** How long one range is retried before the pass gives up. */
  readonly retryForMs: number
  readonly pace: Pace
  readonly signal: AbortSignal
  /** Called after each accepted comparison, with its first key. */
  readonly onCounted?: (from: Uint8Array, step: RangeComparison) => void
  /** If set, stops after one accepted comparison of about this size. At most `STEP_BYTES`. */
  readonly oneStepBytes?: number
  /** Shares peer state between several `run()` calls that form one pass. */
  readonly peers?: PassPeers
}

/** The peer state that a pass carries from one range to the next. */
export class PassPeers {
  /** The peers to ask next; null means all connected members. */
  asked: readonly MemberId[] | null = null
  /** The peers that were asked to repair themselves, and have not answered yet. */
  readonly repairing = new Set<MemberId>()
}

export interface PassResult {
  /** `'alone'`: no peer was available. `'stalled'`: a range could not be compared within `retryForMs`. */
  readonly outcome: 'done' | 'alone' | 'stalled'
  readonly tally: Tally
  /** Resolves once the outvoted peers have finished or abandoned their repairs, and `tally` is updated. */
  readonly repairs: Promise<unknown>
}

/**
 * Runs passes, which compare the data range by range, and starts repairs. See `spec/scrub.md`, "Passes" and "Repair".
 */
export class PassRunner {
  repairedKeys = 0
  disputedKeys = 0
  readonly #host: ScrubHost
  readonly #comparer: Comparer
  readonly #calls: ScrubCalls
  readonly #jobs: ScrubJobs
  readonly #journal: RepairJournal
  #repair: Promise<boolean> | null = null
  /** The ranges that an unfinished repair must still compare. */
  #unrepaired: KeyRange[] = []
  #retry: Timer | null = null
  #reportedKeys = 0

  constructor (
    host: ScrubHost, parts: { comparer: Comparer, calls: ScrubCalls, jobs: ScrubJobs, journal: RepairJournal }
  ) {
    this.#host = host
    this.#comparer = parts.comparer
    this.#calls = parts.calls
    this.#jobs = parts.jobs
    this.#journal = parts.journal
  }

  /** The members that compare their data, this node included. Empty if it has nobody to compare with. */
  get members (): MemberId[] {
    const core = this.#host.core()
    const view = core?.knownView ?? null
    const members = view === null || view.level < SCRUB_LEVEL ? [] : holders(view)
    return members.length > 1 && members.some(id => id === core?.self) ? members : []
  }

  get connected (): MemberId[] {
    const core = this.#host.core()
    return this.members.filter(id => id !== core?.self && core?.isUp(id) === true)
  }

  /** Compares ranges. Each outvoted member then compares and repairs all its data. */
  async run (options: PassOptions): Promise<PassResult> {
    const { self } = this.#host.core() ?? { self: '' }
    const tally = new Tally(this.connected)
    const repairs = options.peers?.repairing ?? new Set<MemberId>()
    const all: Array<Promise<unknown>> = []
    const outcome = await this.#sweep(options, tally, async (from, outvoted) => {
      for (const peer of outvoted) {
        if (peer === self || repairs.has(peer)) continue
        repairs.add(peer)
        all.push(this.#jobs.background(async () => {
          const answer = await this.#calls.call(peer, { type: 'check', repairFrom: from })
          repairs.delete(peer)
          if (answer?.type === 'checked' && answer.result !== null) tally.onRepaired(peer, answer.result.repairedKeys)
        }))
      }
      if (!outvoted.has(self)) return
      const before = this.repairedKeys
      const isRepaired = await this.repair(from)
      tally.damaged.set(self, (tally.damaged.get(self) ?? 0) + this.repairedKeys - before)
      if (isRepaired) tally.onRepaired(self, 0)
    })
    return { outcome, tally, repairs: Promise.all(all) }
  }

  /**
   * Compares and repairs all local data, unthrottled, starting at `from`. Returns false if a missing majority or a
   * dispute prevents completion, and then retries in the background.
   */
  repair (from: Uint8Array): Promise<boolean> {
    if (this.#repair === null) this.#unrepaired = []
    return this.#continueRepair(from)
  }

  #continueRepair (from: Uint8Array): Promise<boolean> {
    this.#repair ??= this.#jobs.run(() => this.#repairAll(from)).finally(() => { this.#repair = null })
    return this.#repair
  }

  async #repairAll (from: Uint8Array): Promise<boolean> {
    const host = this.#host
    const { self } = host.core() ?? { self: '' }
    const start = compareBytes(from, ALL_DATA[1]) < 0 ? from : ALL_DATA[0]
    const all: KeyRange[] = [[start, ALL_DATA[1]], [ALL_DATA[0], start]]
    const ranges = this.#unrepaired.length > 0 ? this.#unrepaired : all.filter(range => compareBytes(...range) < 0)
    const [left, disputed]: [KeyRange[], KeyRange[]] = [[...ranges], []]
    const notified = new Set([self])
    const beganAt = host.env.now()
    let pauseMs = REPAIR_PAUSE_MS
    try {
      const outcome = await this.#sweep({
        ranges,
        needs: 'majority',
        retryForMs: host.settings.readTimeoutMs,
        pace: fullSpeed,
        signal: this.#jobs.signal,
        onCounted (from, { end, disputed: keys }) {
          const [, to] = left.shift() as KeyRange
          if (compareBytes(end, to) < 0) left.unshift([end, to])
          if (keys.length > 0) append(disputed, [from, end])
        }
      }, new Tally([]), (from, outvoted) => {
        for (const peer of outvoted) {
          if (!notified.has(peer)) host.send(peer, { type: 'check', id: 0, repairFrom: from })
          notified.add(peer)
        }
      })
      if (outcome === 'done') pauseMs = Math.max(pauseMs, DISPUTE_PAUSE_FACTOR * (host.env.now() - beganAt))
      if (outcome === 'alone' && (!host.isDamaged() || this.#isOnlyHolder)) {
        if (host.isDamaged()) host.report(new ReplicatorError(codes.damaged, UNFINISHED_REPAIR))
        left.length = disputed.length = 0
      }
    } finally {
      // On a disputed key, a node that is known to be damaged is probably the one that is wrong.
      this.#unrepaired = host.isDamaged() ? [...left, ...disputed] : left
      this.#retry?.cancel()
      this.#retry = null
      if (this.#unrepaired.length > 0) this.#repairLater(from, pauseMs)
    }
    const isDone = this.#unrepaired.length === 0
    if (isDone) await this.#comparer.endRepair()
    this.#reportRepairs()
    return isDone
  }

  #repairLater (from: Uint8Array, ms: number): void {
    if (this.#jobs.signal.aborted) return
    this.#retry ??= this.#jobs.timers.setTimer(() => {
      this.#retry = null
      void this.#jobs.background(() => this.#continueRepair(from))
    }, ms)
  }

  end (): void { this.#retry?.cancel() }

  get #isOnlyHolder (): boolean {
    const core = this.#host.core()
    return core?.knownView != null && core.hasCopy && holders(core.knownView).every(id => id === core.self)
  }

  /** Compares the ranges piece by piece. `onStep` gets each piece's first key and outvoted members. */
  async #sweep (
    { ranges, needs, accepts, retryForMs, pace, signal, onCounted, oneStepBytes, peers: known }: PassOptions,
    tally: Tally,
    onStep: (from: Uint8Array, outvoted: ReadonlySet<MemberId>) => Promise<void> | void
  ): Promise<PassResult['outcome']> {
    const { env, settings } = this.#host
    // A peer that misses a comparison is skipped from then on, unless the pass needs it.
    let peers: readonly MemberId[] = known?.asked ?? this.connected
    let cost = 0
    for (let [from, to] of ranges) {
      for (let failures = 0, since = env.now(); compareBytes(from, to) < 0;) {
        await pace(cost)
        signal.throwIfAborted()
        if (failures === 0) since = env.now()
        const { members, connected } = this
        if (members.length === 0 || (needs === 'anybody' && connected.length === 0)) return 'alone'
        const isPossible =
          this.#comparer.isUpToDate && (needs === 'anybody' || connected.length + 1 >= majority(members))
        const timeoutMs = settings.failureTimeoutMs * Math.min(2 ** (failures + 1), TIMEOUT_FACTOR_MAX)
        const step = isPossible ? await this.#comparer.step([from, to], peers, timeoutMs, oneStepBytes) : null
        cost = costOf(step?.entries ?? [])
        // An abandoned comparison may already have marked this node as damaged.
        if (step === null && this.#host.isDamaged() && this.#repair === null) this.#repairLater(from, 0)
        if (step !== null) {
          const hasAskedAll = step.late.length === 0 && connected.every(peer => peers.includes(peer))
          if (needs === 'anybody' && step.compared.length === 0 && hasAskedAll) return 'alone'
          const counts =
            (needs === 'majority' ? step.hasMajority : step.compared.length > 0) &&
            (step.disputed.length === 0 || hasAskedAll || failures >= DISPUTE_RETRIES) &&
            accepts?.(step) !== false
          await onStep(from, this.#record(step, counts, tally))
          if (counts) {
            onCounted?.(from, step)
            from = step.end
            peers = step.compared
            if (known !== undefined) known.asked = peers
            if (oneStepBytes !== undefined) return 'done'
            failures = 0
            continue
          }
        }
        if (env.now() - since >= retryForMs) return 'stalled'
        await sleep(this.#jobs.timers, Math.min(RETRY_MS * 2 ** failures++, RETRY_MAX_MS), signal)
        peers = this.connected
      }
    }
    return 'done'
  }

  /** Updates the counters, and returns the outvoted members. */
  #record (step: RangeComparison, counts: boolean, tally: Tally): Set<MemberId> {
    const self = this.#host.core()?.self
    this.repairedKeys += step.outvoted.filter(({ members }) => members.some(id => id === self)).length
    if (counts) tally.add(step)
    if (tally.disputedKeys > this.disputedKeys) this.setDisputed(tally.disputedKeys)
    return new Set(step.outvoted.flatMap(({ members }) => members))
  }

  /** Sets the number of disputed keys, and reports an error when it rises from zero. */
  setDisputed (count: number): void {
    const isNew = this.disputedKeys === 0 && count > 0
    this.disputedKeys = count
    if (isNew) this.#host.report(noMajorityError())
  }

  #reportRepairs (): void {
    const count = this.repairedKeys - this.#reportedKeys
    this.#reportedKeys = this.repairedKeys
    if (count === 0) return
    const { droppedKeys } = this.#journal
    const dropped = droppedKeys === 0
      ? ''
      : `, except for the ${droppedKeys} oldest since its start, which did not fit into ${JOURNAL_BYTES / 2 ** 20} MiB`
    this.#host.report(new ReplicatorError(
      codes.damaged,
      `${count} ${count === 1 ? 'entry' : 'entries'} of this node differed from the majority of the members, and ` +
        `${count === 1 ? 'was' : 'were'} repaired. Check its disk, and that nothing writes to its database past ` +
        `the replicator. "quorum-level scrub --overwritten" shows the entries that it had${dropped}`
    ))
  }
}

const UNFINISHED_REPAIR =
  'The repair of this node cannot be finished, because no other member holds data any more. It serves the data that ' +
  'it has, and some may be wrong or missing'

/** Appends a range, merging it with the last if they are adjacent. */
function append (ranges: KeyRange[], [from, to]: KeyRange): void {
  const last = ranges.at(-1)
  if (last !== undefined && compareBytes(last[1], from) === 0) ranges[ranges.length - 1] = [last[0], to]
  else ranges.push([from, to])
}

export function noMajorityError (): ReplicatorError {
  return new ReplicatorError(
    codes.noMajority,
    'The members hold different data, and no majority of them agrees, so nothing was changed. A new member ' +
      'has no vote until another member than its source has agreed with its data. Bring back the ' +
      'members that are away, or write the keys again: scrub() lists them'
  )
}
