import type { CoreConfig, SubmissionLimits } from '../model/config.ts'
import type { Rejection, Settlement, WriteCall } from '../model/effects.ts'
import type { Entry, MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { SubmittedWrite } from '../model/messages.ts'
import type { Ownership } from './ownership.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Submission } from './submission.ts'
import { writeIdOf, gapFiller, sizeOf, whySkipped } from './submission.ts'
import type { View } from '../model/view.ts'

/**
 * The client side of the two-phase commit, called the *origin*. It numbers this process's writes, submits them in order
 * within a window, and resubmits after each change of session or view. A write is *queued*, then *undecided*
 * (submitted), then *unassured* (committed and visible here), and resolves once `minConsensus` peers are known to hold
 * it.
 *
 * In this folder, `Ownership` keeps ephemeral keys alive, and `Relay` forwards observers' writes.
 */
export class Submissions {
  readonly #host: Host
  readonly #ownership: Ownership
  readonly #viewState: ViewState
  readonly #limits: SubmissionLimits
  readonly #isObserver: boolean
  #id = 0
  #lastNumber = 0
  /** The previous origin id and its last number. A reset node may get that id again, and must not reuse a number. */
  #former = { id: 0, last: 0 }
  /** The writes that are not submitted yet. Rejecting one of these is always definite. */
  #queue: Submission[] = []
  /** The writes of a founder's own data. They go before all others, and do not wait for readiness. */
  #seeds: Submission[] = []
  /** The submitted writes without an outcome, by number, in order. */
  readonly #undecided = new Map<number, Submission>()
  #undecidedBytes = 0
  /** The writes that are visible here, but not yet known to be held by enough members, in log order. */
  #unassured: Array<{ readonly position: number, readonly submission: Submission, readonly repeated: boolean }> = []
  /** The position up to which enough members hold the log to satisfy `minConsensus`. */
  #assured = 0
  #coordinator: MemberId | null = null
  #epoch = 0
  #ready = false
  /** The number of the last waiting read that has been issued. A write waits for earlier reads of its keys. */
  #issuedReads = 0

  constructor (
    host: Host,
    { ownership, viewState }: { ownership: Ownership, viewState: ViewState },
    config: SubmissionLimits & Pick<CoreConfig, 'observer'>
  ) {
    this.#host = host
    this.#ownership = ownership
    this.#viewState = viewState
    this.#limits = config
    this.#isObserver = config.observer
  }

  /** The position of this process's REGISTER entry; 0 until that is applied. */
  get id (): number {
    return this.#id
  }

  get queued (): number {
    return this.#queue.length + this.#seeds.length
  }

  get undecided (): number {
    return this.#undecided.size + this.#unassured.length
  }

  add (calls: readonly WriteCall[]): void {
    const isFirst = this.queued === 0
    for (const { ticket, write, seed, deadline, afterRead = 0, isRefusedAt } of calls) {
      const withdrawMs = Math.min(this.#limits.withdrawMs, Math.max(0, deadline - this.#host.now) / 4)
      const submission: Submission = {
        ticket,
        write,
        seed,
        deadline,
        withdrawAt: deadline - withdrawMs,
        afterRead,
        isRefusedAt,
        origin: 0,
        number: 0,
        withdrawn: false,
        logged: false
      }
      ;(seed ? this.#seeds : this.#queue).push(submission)
    }
    if (this.#id === 0 && this.#limits.registersLate && isFirst) this.#register()
    this.pump()
  }

  /** Starts a session with the coordinator of an epoch, and submits again every undecided write that is not logged. */
  connect (coordinator: MemberId, epoch: number): void {
    this.#coordinator = coordinator
    this.#epoch = epoch
    this.#ownership.connect(coordinator, epoch)
    if (this.#id === 0) this.#registerIfNeeded()
    for (const submission of this.#undecided.values()) {
      if (!submission.logged) this.#submit(submission)
    }
    this.pump()
  }

  disconnect (): void {
    this.#coordinator = null
    this.#ownership.connect(null, 0)
  }

  /** Sets whether writes other than seeds may be submitted. */
  onReady (ready: boolean): void {
    if (ready === this.#ready) return
    this.#ready = ready
    this.pump()
  }

  onReadsIssued (number: number): void {
    this.#issuedReads = number
    this.pump()
  }

  /** Notes that an entry is in the local log. It may yet be cut: see `onCut()`. */
  onLogged (entry: Entry): void {
    if (!('number' in entry) || entry.origin !== this.#id) return
    const submission = this.#undecided.get(entry.number)
    if (submission !== undefined) submission.logged = true
  }

  onCut (entry: Entry): void {
    if (!('number' in entry) || entry.origin !== this.#id) return
    const submission = this.#undecided.get(entry.number)
    if (submission !== undefined) this.#onUnlogged(submission)
  }

  /** Notes that a write's entry has left the log. If its caller no longer waits, the write is withdrawn. */
  #onUnlogged (submission: Submission): void {
    submission.logged = false
    submission.withdrawn ||= submission.ticket === null
  }

  /**
   * Settles the writes that a newly visible entry decides: the log is the only source of outcomes. Call `pump()` after
   * the last entry, to submit what has waited for the window.
   */
  onVisible (position: number, entry: Entry): void {
    if (entry.kind === 'register') {
      if (entry.node === this.#host.self && entry.start === this.#host.start) {
        // The previous id was evicted, but `onEvicted()` has not run yet.
        if (this.#id !== 0) this.onEvicted()
        this.#open(position)
      }
      return
    }
    if (!('origin' in entry) || entry.origin !== this.#id) return
    if (entry.kind === 'end') {
      if (this.#id !== 0) this.#onEnded()
      return
    }

    // `outcome()` may have put a skip into the log for a number that was not assigned yet.
    this.#lastNumber = Math.max(this.#lastNumber, entry.number)
    for (const submission of this.#undecided.values()) {
      const { number } = submission
      if (number > entry.number) break
      if (number < entry.number) {
        // A later write of this origin was logged first, so this one can never be.
        this.#settle(submission, { outcome: 'aborted', why: 'withdrawn', transaction: writeIdOf(submission) })
      } else if (entry.kind === 'skip' && entry.reason !== 'repeated') {
        this.#settle(submission, {
          outcome: 'aborted',
          why: whySkipped(submission, entry.reason),
          transaction: writeIdOf(submission)
        })
      } else if (submission.isRefusedAt?.(submission.write.body, position) === true) {
        // The write has committed, but the restore may overwrite it.
        this.#settle(submission, { outcome: 'unknown', why: 'restoring', transaction: writeIdOf(submission) })
      } else {
        // A 'repeated' skip counts as committed: the first write with its idempotency key is earlier in the log.
        this.#unassured.push({ position, submission: this.#decided(submission), repeated: entry.kind === 'skip' })
      }
    }
  }

  /** Advances the assured position. `view` is the one whose live members all hold `position`; null if unknown. */
  onCommitted (position: number, view: View | null): void {
    // An observer receives only committed entries, and has no `minConsensus` of its own to wait for.
    if (this.#isObserver || (view !== null && view.live.length > this.#viewState.minConsensus)) {
      this.#assured = Math.max(this.#assured, position)
    }
  }

  /** Resolves the writes that are visible, and held by enough members. */
  resolveAssured (visible: number): void {
    const position = Math.min(this.#assured, visible)
    let resolved = 0
    for (const { position: at, submission, repeated } of this.#unassured) {
      if (at > position) break
      this.#notifyCaller(submission, repeated ? { outcome: 'committed', repeated } : { outcome: 'committed' })
      resolved++
    }
    if (resolved > 0) this.#unassured = this.#unassured.slice(resolved)
  }

  /** Reports unassured writes as unknown: another cluster's data replace this node's, and may lack them. */
  abandonUnassured (): void {
    for (const { submission } of this.#unassured.splice(0)) {
      this.#notifyCaller(submission, { outcome: 'unknown', why: 'copied', transaction: writeIdOf(submission) })
    }
  }

  /**
   * Called when a snapshot transfer has replaced the log. `highest` is this origin's last number in the snapshot, or
   * null if its id is not in the table. `ended`: the snapshot covers the entry that ended this origin.
   */
  onCopied (id: number, highest: number | null, ended = false): void {
    // The snapshot may come from another history, where the old position means nothing.
    this.#assured = 0
    // Writes under an id that has left the table may be hidden in the snapshot.
    if (this.#id !== 0 && this.#id !== id) {
      for (const submission of this.#undecided.values()) {
        this.#settle(submission, { outcome: 'unknown', why: 'copied', transaction: writeIdOf(submission) })
      }
      this.#close()
    }
    // The snapshot may cover the entry that assigned the id.
    this.#open(id)
    this.#lastNumber = Math.max(this.#lastNumber, highest ?? 0)
    for (const submission of this.#undecided.values()) {
      if (highest !== null && submission.number > highest) {
        this.#onUnlogged(submission)
        continue
      }
      // The snapshot may include this write, so its outcome is unknown.
      this.#settle(submission, { outcome: 'unknown', why: 'copied', transaction: writeIdOf(submission) })
    }
    if (ended) return this.#onEnded()
    if (highest === null && this.#id !== 0) this.onEvicted()
    // The requested id may have been assigned and evicted within the snapshot.
    if (this.#id === 0) this.#registerIfNeeded()
  }

  /** Handles this origin's `end` entry. Undecided ephemeral writes abort; the others are resubmitted under a new id. */
  #onEnded (): void {
    for (const submission of this.#undecided.values()) {
      if (submission.write.sessionMs !== undefined) {
        this.#settle(submission, { outcome: 'aborted', why: 'ended', transaction: writeIdOf(submission) })
      }
    }
    this.onEvicted()
  }

  /** This origin's id has left the table, so nothing under it enters the log. Undecided writes start over. */
  onEvicted (): void {
    const again: Submission[] = []
    for (const submission of this.#undecided.values()) {
      if (submission.withdrawn) {
        this.#notifyCaller(submission, { outcome: 'aborted', why: 'timeout', transaction: writeIdOf(submission) })
      } else if (submission.ticket !== null) {
        again.push(submission)
      }
    }
    this.#undecided.clear()
    this.#undecidedBytes = 0
    this.#close()
    this.#ownership.end()
    this.#ownership.onOrigin(0)
    this.#seeds.unshift(...again.filter(submission => submission.seed))
    this.#queue.unshift(...again.filter(submission => !submission.seed))
    this.#registerIfNeeded()
  }

  onTick (now: number): void {
    this.#expire(now)
    for (const { submission } of this.#unassured) {
      if (now >= submission.deadline) {
        this.#notifyCaller(submission, { outcome: 'unknown', why: 'timeout', transaction: writeIdOf(submission) })
      }
    }
    for (const submission of this.#undecided.values()) {
      if (submission.ticket === null) continue
      if (now >= submission.deadline) {
        this.#notifyCaller(submission, { outcome: 'unknown', why: 'timeout', transaction: writeIdOf(submission) })
      }
      if (now >= submission.withdrawAt && !submission.withdrawn && !submission.logged) {
        submission.withdrawn = true
        this.#submit(submission)
      }
    }
  }

  /**
   * Rejects all callers. Submitted writes may still commit. A founder's own data have no caller: unless the node stops,
   * they go on waiting.
   */
  rejectAll (why: Rejection): void {
    const ends = why === 'closed' || why === 'failed'
    const waiting = ends ? [...this.#seeds, ...this.#queue] : this.#queue
    this.#queue = []
    if (ends) this.#seeds = []
    for (const submission of waiting) this.#notifyCaller(submission, { outcome: 'aborted', why, transaction: null })
    for (const { submission } of this.#unassured) {
      if (!submission.seed || ends) {
        this.#notifyCaller(submission, { outcome: 'unknown', why, transaction: writeIdOf(submission) })
      }
    }
    for (const submission of this.#undecided.values()) {
      if (submission.seed && !ends) continue
      this.#notifyCaller(submission, { outcome: 'unknown', why, transaction: writeIdOf(submission) })
      // No caller waits for the write any more, so withdraw it.
      if (!submission.withdrawn && !submission.logged) {
        submission.withdrawn = true
        this.#submit(submission)
      }
    }
  }

  /** Asks for the outcome of another node's or incarnation's write: see `Sequencer.onWithdraw()`. */
  ask (origin: number, number: number): void {
    if (this.#coordinator !== null) {
      this.#host.send(this.#coordinator, { type: 'withdraw', epoch: this.#epoch, origin, number })
    }
  }

  #open (id: number): void {
    this.#id = id
    this.#ownership.onOrigin(id)
  }

  #close (): void {
    const { id, last } = this.#former
    if (this.#id !== 0) this.#former = { id: this.#id, last: Math.max(this.#lastNumber, this.#id === id ? last : 0) }
    this.#id = 0
    this.#lastNumber = 0
  }

  #registerIfNeeded (): void {
    if (!this.#limits.registersLate || this.queued > 0) this.#register()
  }

  #register (): void {
    if (this.#coordinator === null) return
    this.#host.send(this.#coordinator, { type: 'register', epoch: this.#epoch, start: this.#host.start })
  }

  /**
   * Withdraws the numbers that were assigned under this id before it was closed, and that the log lacks. The
   * coordinator accepts no relayed number after a gap.
   */
  #withdrawGaps (): void {
    const { id, last } = this.#former
    if (this.#id !== id) return
    while (this.#lastNumber < last && this.#undecided.size < this.#limits.windowWrites) {
      const number = ++this.#lastNumber
      const submission = { ...gapFiller, origin: id, number }
      this.#undecided.set(number, submission)
      this.#submit(submission)
    }
  }

  /** Submits as much as the window allows. */
  pump (): void {
    if (this.queued === 0 || this.#id === 0 || this.#coordinator === null) return
    if (this.#ready) this.#withdrawGaps()
    if (this.#seeds.length > 0) this.#submitFrom(this.#seeds)
    if (this.#ready && this.#seeds.length === 0) this.#submitFrom(this.#queue)
  }

  /** Submits the head of a queue as far as the window allows, in as few messages as their limit allows. */
  #submitFrom (queue: Submission[]): void {
    const { windowWrites, windowBytes, submitBytesMax } = this.#limits
    let writes: SubmittedWrite[] = []
    let bytes = 0
    let used = 0

    const send = (): void => {
      if (writes.length === 0) return
      const first = this.#lastNumber - writes.length + 1
      this.#host.send(this.#coordinator as MemberId, {
        type: 'submit',
        epoch: this.#epoch,
        origin: this.#id,
        first,
        writes
      })
      writes = []
      bytes = 0
    }

    for (const submission of queue) {
      if (this.#undecided.size >= windowWrites || this.#undecidedBytes >= windowBytes) break
      if (submission.afterRead > this.#issuedReads) break
      used++
      if (submission.isRefusedAt?.(submission.write.body, Infinity) === true) {
        this.#notifyCaller(submission, { outcome: 'aborted', why: 'restoring', transaction: null })
        continue
      }
      const size = sizeOf(submission)
      if (bytes + size > submitBytesMax) send()
      // Begin ownership now, not at the call: the session may have ended while the write was queued.
      if (submission.write.sessionMs !== undefined) this.#ownership.begin(submission.write.sessionMs)
      submission.origin = this.#id
      submission.number = ++this.#lastNumber
      this.#undecided.set(submission.number, submission)
      this.#undecidedBytes += size
      writes.push(submission.write)
      bytes += size
    }
    send()
    queue.splice(0, used)
  }

  #submit (submission: Submission): void {
    if (this.#coordinator === null) return
    const { number, write } = submission
    this.#host.send(this.#coordinator, submission.withdrawn
      ? { type: 'withdraw', epoch: this.#epoch, origin: this.#id, number }
      : { type: 'submit', epoch: this.#epoch, origin: this.#id, first: number, writes: [write] })
  }

  #settle (submission: Submission, settlement: Settlement): void {
    this.#notifyCaller(this.#decided(submission), settlement)
  }

  #decided (submission: Submission): Submission {
    this.#undecided.delete(submission.number)
    this.#undecidedBytes -= sizeOf(submission)
    return submission
  }

  #notifyCaller (submission: Submission, settlement: Settlement): void {
    if (submission.ticket === null) return
    this.#host.emit({ type: 'settle', ticket: submission.ticket, settlement })
    submission.ticket = null
  }

  #expire (now: number): void {
    const expired = this.#queue.filter(({ deadline }) => now >= deadline)
    if (expired.length === 0) return
    this.#queue = this.#queue.filter(({ deadline }) => now < deadline)
    for (const submission of expired) {
      this.#notifyCaller(submission, { outcome: 'aborted', why: 'timeout', transaction: null })
    }
  }
}
