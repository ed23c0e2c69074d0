import type { Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { sleep } from '../../base/wait.ts'
import type { MemberId } from '../../core/model/entry.ts'
import { SCRUB_LEVEL } from '../../core/model/level.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { holders, majority } from '../../core/model/view.ts'
import { HIDDEN_END } from '../../store/keys.ts'
import { compareBytes } from '../../wire/bytes.ts'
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
/** A step that is repeated gives its peers twice as long each time, up to this many times as long. */
const TIMEOUT_FACTOR_MAX = 64
/** A step without a majority for some key is repeated this often while a member that could decide it is connected. */
const DISPUTE_RETRIES = 3
/** A repair that could not finish goes on after this pause. Disputed ranges take at most a tenth of the time. */
const REPAIR_PAUSE_MS = 1000
const DISPUTE_PAUSE_FACTOR = 10

export interface PassOptions {
  readonly ranges: readonly KeyRange[]
  /** `'majority'`: a step counts only with a majority of the members. `'anybody'`: with whoever is there. */
  readonly needs: 'majority' | 'anybody'
  /** A further condition for a step to count. */
  readonly accepts?: (step: RangeComparison) => boolean
  /** How long one step is repeated before the pass gives up. */
  readonly retryForMs: number
  readonly pace: Pace
  readonly signal: AbortSignal
  /** Called after each step that counts, with its first key. */
  readonly onCounted?: (from: Uint8Array, step: RangeComparison) => void
  /** Ends the run after the first step that counts, whose entries cost about this. At most `STEP_BYTES`. */
  readonly oneStepBytes?: number
  /** Makes several runs one pass. Default: a new one. */
  readonly peers?: PassPeers
}

/** What a pass remembers of its peers from step to step. */
export class PassPeers {
  /** Those that the next step asks; null: all that are connected. */
  asked: readonly MemberId[] | null = null
  /** Those that were told to repair themselves, and have not answered yet. */
  readonly repairing = new Set<MemberId>()
}

export interface PassResult {
  /** `'alone'`: there is nobody to compare with. `'stalled'`: there is, but a step did not get through. */
  readonly outcome: 'done' | 'alone' | 'stalled'
  readonly tally: Tally
  /** Resolves when the peers that were outvoted have repaired themselves, or cannot, and the tally says so. */
  readonly repairs: Promise<unknown>
}

/** Runs passes of steps over the data, and acts on their verdicts. See `spec/scrub.md`, "Passes" and "Repair". */
export class PassRunner {
  /** Entries that were repaired on this node. */
  repairedKeys = 0
  disputedKeys = 0
  readonly #host: ScrubHost
  readonly #comparer: Comparer
  readonly #calls: ScrubCalls
  readonly #jobs: ScrubJobs
  readonly #journal: RepairJournal
  #repair: Promise<boolean> | null = null
  /** What the current repair has yet to compare, if its last attempt could not finish. */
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

  /** Compares ranges. Each member that is outvoted goes on to compare and repair all of its data. */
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
   * Compares all of this node's data at full speed, from the key where damage was seen. Resolves with false if no
   * majority was there to finish it, or to decide a key of a damaged node. The node then goes on by itself.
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

  /** Call it when the node stops. */
  end (): void { this.#retry?.cancel() }

  get #isOnlyHolder (): boolean {
    const core = this.#host.core()
    return core?.knownView != null && core.hasCopy && holders(core.knownView).every(id => id === core.self)
  }

  /** `onStep` gets the first key of each step, and the members that it has outvoted. */
  async #sweep (
    { ranges, needs, accepts, retryForMs, pace, signal, onCounted, oneStepBytes, peers: known }: PassOptions,
    tally: Tally,
    onStep: (from: Uint8Array, outvoted: ReadonlySet<MemberId>) => Promise<void> | void
  ): Promise<PassResult['outcome']> {
    const { env, settings } = this.#host
    // A peer that misses a step is not waited for again, unless the pass cannot go on without it.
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
        // A step that became void may have found this node outvoted.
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

  /** Returns the members that the step has outvoted. */
  #record (step: RangeComparison, counts: boolean, tally: Tally): Set<MemberId> {
    const self = this.#host.core()?.self
    this.repairedKeys += step.outvoted.filter(({ members }) => members.some(id => id === self)).length
    if (counts) tally.add(step)
    if (tally.disputedKeys > this.disputedKeys) this.setDisputed(tally.disputedKeys)
    return new Set(step.outvoted.flatMap(({ members }) => members))
  }

  /** Raises the alarm when the first key is disputed. */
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

/** Adds a range to a list, as part of the last one if it follows that. */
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
