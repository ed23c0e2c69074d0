import type { CoreConfig, SubmissionLimits } from '../model/config.ts'
import type { Rejection, Settlement, WriteCall } from '../model/effects.ts'
import type { Entry, MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { SubmittedWrite } from '../model/messages.ts'
import type { Ownership } from './ownership.ts'
import type { OwnViews } from '../members/own-views.ts'
import type { Submission } from './submission.ts'
import { nameOf, nothing, sizeOf, whySkipped } from './submission.ts'
import type { View } from '../model/view.ts'

/**
 * The origin's side of a write: numbers the writes of this process, submits them in order within a window, submits
 * again what is unresolved after each change of session or view, and settles each caller by what the log says.
 */
export class Submissions {
  readonly #host: Host
  readonly #ownership: Ownership
  readonly #ownViews: OwnViews
  readonly #limits: SubmissionLimits
  readonly #isObserver: boolean
  #id = 0
  #lastNumber = 0
  /** The id before, and its last number. A node that begins anew may get it again, and give no number twice. */
  #former = { id: 0, last: 0 }
  /** Not submitted yet: rejecting these is always definite. */
  #queue: Submission[] = []
  /** Those of a founder's own data, which go before all others and do not wait for readiness. */
  #seeds: Submission[] = []
  /** Submitted, by number, in order. */
  readonly #undecided = new Map<number, Submission>()
  #undecidedBytes = 0
  /** Visible here, and not yet known to be held by enough members; by position, in order. */
  #unassured: Array<{ readonly position: number, readonly submission: Submission, readonly repeated: boolean }> = []
  /** Up to here, enough members hold everything. */
  #assured = 0
  #coordinator: MemberId | null = null
  #epoch = 0
  #ready = false
  /** The reads up to this number hold back no write any more. */
  #issuedReads = 0

  constructor (
    host: Host,
    { ownership, ownViews }: { ownership: Ownership, ownViews: OwnViews },
    config: SubmissionLimits & Pick<CoreConfig, 'observer'>
  ) {
    this.#host = host
    this.#ownership = ownership
    this.#ownViews = ownViews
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
    for (const { ticket, write, seed, deadline, afterRead = 0 } of calls) {
      const withdrawMs = Math.min(this.#limits.withdrawMs, Math.max(0, deadline - this.#host.now) / 4)
      const submission: Submission = {
        ticket,
        write,
        seed,
        deadline,
        withdrawAt: deadline - withdrawMs,
        afterRead,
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

  /** A coordinator takes submissions in this epoch, and has seen none of ours in this session. */
  connect (coordinator: MemberId, epoch: number): void {
    this.#coordinator = coordinator
    this.#epoch = epoch
    this.#ownership.connect(coordinator, epoch)
    if (this.#id === 0) this.#openIfWanted()
    for (const submission of this.#undecided.values()) {
      if (!submission.logged) this.#submit(submission)
    }
    this.pump()
  }

  disconnect (): void {
    this.#coordinator = null
    this.#ownership.connect(null, 0)
  }

  /** Whether writes other than seeds may be submitted. */
  onReady (ready: boolean): void {
    if (ready === this.#ready) return
    this.#ready = ready
    this.pump()
  }

  onReadsIssued (number: number): void {
    this.#issuedReads = number
    this.pump()
  }

  /** An entry of ours is in our log. It may yet be cut: see `onCut`. */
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

  /** The entry that held it is gone. If nobody waits for it any more, it had better not happen. */
  #onUnlogged (submission: Submission): void {
    submission.logged = false
    submission.withdrawn ||= submission.ticket === null
  }

  /**
   * An entry has become visible here: the log is the only source of outcomes. After the last one, `pump()` submits what
   * has had to wait.
   */
  onVisible (position: number, entry: Entry): void {
    if (entry.kind === 'register') {
      if (entry.node === this.#host.self && entry.start === this.#host.start) {
        // The id before has left the table, and nobody has said so yet.
        if (this.#id !== 0) this.onForgotten()
        this.#open(position)
      }
      return
    }
    if (!('origin' in entry) || entry.origin !== this.#id) return
    if (entry.kind === 'end') {
      if (this.#id !== 0) this.#onEnded()
      return
    }

    // A caller may have asked about a number that was not given yet.
    this.#lastNumber = Math.max(this.#lastNumber, entry.number)
    for (const submission of this.#undecided.values()) {
      const { number } = submission
      if (number > entry.number) break
      if (number < entry.number) {
        // A higher number of ours came first: the log never takes this one any more.
        this.#settle(submission, { outcome: 'aborted', why: 'withdrawn', transaction: nameOf(submission) })
      } else if (entry.kind === 'skip' && entry.reason !== 'repeated') {
        this.#settle(submission, {
          outcome: 'aborted',
          why: whySkipped(submission, entry.reason),
          transaction: nameOf(submission)
        })
      } else {
        // Of one that is repeated, the log has the first before it.
        this.#unassured.push({ position, submission: this.#decided(submission), repeated: entry.kind === 'skip' })
      }
    }
  }

  /** `view`: in which all live members have everything up to here; null if not known. */
  onCommitted (position: number, view: View | null): void {
    // All live members of some view had what an observer is given, as their callers ask for.
    if (this.#isObserver || (view !== null && view.live.length > this.#ownViews.minConsensus)) {
      this.#assured = Math.max(this.#assured, position)
    }
  }

  /** Tells the callers whose writes are visible here, up to this position, and assured. */
  tellAssured (visible: number): void {
    const position = Math.min(this.#assured, visible)
    let told = 0
    for (const { position: at, submission, repeated } of this.#unassured) {
      if (at > position) break
      this.#tell(submission, repeated ? { outcome: 'committed', repeated } : { outcome: 'committed' })
      told++
    }
    if (told > 0) this.#unassured = this.#unassured.slice(told)
  }

  /** The data are replaced by those of another cluster, which may lack what is applied here. */
  forsake (): void {
    for (const { submission } of this.#unassured.splice(0)) {
      this.#tell(submission, { outcome: 'unknown', why: 'copied', transaction: nameOf(submission) })
    }
  }

  /**
   * This node's log was replaced by a copy. Of our numbers, `highest` is the last at its beginning; null if our id is
   * not in the table. `ended`: the entry that ended it is among those that are not seen.
   */
  onCopied (id: number, highest: number | null, ended = false): void {
    // The positions may be those of another log.
    this.#assured = 0
    // Writes under an id that has left the table may be in the part of the log that is not seen.
    if (this.#id !== 0 && this.#id !== id) {
      for (const submission of this.#undecided.values()) {
        this.#settle(submission, { outcome: 'unknown', why: 'copied', transaction: nameOf(submission) })
      }
      this.#close()
    }
    // The entry that gave us the id may be among those that are not seen.
    this.#open(id)
    this.#lastNumber = Math.max(this.#lastNumber, highest ?? 0)
    for (const submission of this.#undecided.values()) {
      if (highest !== null && submission.number > highest) {
        this.#onUnlogged(submission)
        continue
      }
      // Its entry, if it has one, is not in this log.
      this.#settle(submission, { outcome: 'unknown', why: 'copied', transaction: nameOf(submission) })
    }
    if (ended) return this.#onEnded()
    if (highest === null && this.#id !== 0) this.onForgotten()
    // The id that was asked for may have come and gone.
    if (this.#id === 0) this.#openIfWanted()
  }

  /**
   * Nothing under our id enters the log any more, and its keys are gone: a caller that wanted to own more has to know.
   */
  #onEnded (): void {
    for (const submission of this.#undecided.values()) {
      if (submission.write.sessionMs !== undefined) {
        this.#settle(submission, { outcome: 'aborted', why: 'ended', transaction: nameOf(submission) })
      }
    }
    this.onForgotten()
  }

  /** Our id has left the table: nothing under it enters the log any more, so all that is not there starts anew. */
  onForgotten (): void {
    const again: Submission[] = []
    for (const submission of this.#undecided.values()) {
      if (submission.withdrawn) {
        this.#tell(submission, { outcome: 'aborted', why: 'timeout', transaction: nameOf(submission) })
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
    this.#openIfWanted()
  }

  onTick (now: number): void {
    this.#expire(now)
    for (const { submission } of this.#unassured) {
      if (now >= submission.deadline) {
        this.#tell(submission, { outcome: 'unknown', why: 'timeout', transaction: nameOf(submission) })
      }
    }
    for (const submission of this.#undecided.values()) {
      if (submission.ticket === null) continue
      if (now >= submission.deadline) {
        this.#tell(submission, { outcome: 'unknown', why: 'timeout', transaction: nameOf(submission) })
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
    for (const submission of waiting) this.#tell(submission, { outcome: 'aborted', why, transaction: null })
    for (const { submission } of this.#unassured) {
      if (!submission.seed || ends) {
        this.#tell(submission, { outcome: 'unknown', why, transaction: nameOf(submission) })
      }
    }
    for (const submission of this.#undecided.values()) {
      if (submission.seed && !ends) continue
      this.#tell(submission, { outcome: 'unknown', why, transaction: nameOf(submission) })
      // Nobody waits for it any more, so it had better not happen.
      if (!submission.withdrawn && !submission.logged) {
        submission.withdrawn = true
        this.#submit(submission)
      }
    }
  }

  /** What became of a write of another process, or of an earlier one: see `Intake.onWithdraw`. */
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

  #openIfWanted (): void {
    if (!this.#limits.registersLate || this.queued > 0) this.#register()
  }

  #register (): void {
    if (this.#coordinator === null) return
    this.#host.send(this.#coordinator, { type: 'register', epoch: this.#epoch, start: this.#host.start })
  }

  /**
   * Withdraws the numbers that were given under this id before it was closed, and that the log does not have. Whoever
   * passes messages on takes no number after a missing one.
   */
  #passOver (): void {
    const { id, last } = this.#former
    if (this.#id !== id) return
    while (this.#lastNumber < last && this.#undecided.size < this.#limits.windowWrites) {
      const number = ++this.#lastNumber
      const submission = { ...nothing, origin: id, number }
      this.#undecided.set(number, submission)
      this.#submit(submission)
    }
  }

  /** Submits as much as the window allows. */
  pump (): void {
    if (this.queued === 0 || this.#id === 0 || this.#coordinator === null) return
    if (this.#ready) this.#passOver()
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
      const size = sizeOf(submission)
      if (bytes + size > submitBytesMax) send()
      // Not when it is called: the session may end while it waits.
      if (submission.write.sessionMs !== undefined) this.#ownership.begin(submission.write.sessionMs)
      submission.origin = this.#id
      submission.number = ++this.#lastNumber
      this.#undecided.set(submission.number, submission)
      this.#undecidedBytes += size
      writes.push(submission.write)
      bytes += size
      used++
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
    this.#tell(this.#decided(submission), settlement)
  }

  #decided (submission: Submission): Submission {
    this.#undecided.delete(submission.number)
    this.#undecidedBytes -= sizeOf(submission)
    return submission
  }

  #tell (submission: Submission, settlement: Settlement): void {
    if (submission.ticket === null) return
    this.#host.emit({ type: 'settle', ticket: submission.ticket, settlement })
    submission.ticket = null
  }

  #expire (now: number): void {
    const expired = this.#queue.filter(({ deadline }) => now >= deadline)
    if (expired.length === 0) return
    this.#queue = this.#queue.filter(({ deadline }) => now < deadline)
    for (const submission of expired) this.#tell(submission, { outcome: 'aborted', why: 'timeout', transaction: null })
  }
}
