import { compareBytes } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { sleep } from '../../base/wait.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import type { WriterHandover } from '../../replicator/writer-handover.ts'
import { HIDDEN, hiddenOwners } from '../../store/keys.ts'
import { RESTORING } from '../../store/own-keys.ts'
import { WireError } from '../../wire/bytes.ts'
import type { OutgoingDelta } from './delta-transport.ts'
import { StepDraft } from './draft.ts'
import type { LatestStep } from './export.ts'
import { latestOf, readIntoMemory } from './export.ts'
import type { StoredHead } from './head-cache.ts'
import { HeadCache, register } from './head-cache.ts'
import { ID_BYTES } from './model/delta.ts'
import type { Head } from './model/head.ts'
import { baseFor, encodeBase, encodeHead, FIRST_BASE, firstHead } from './model/head.ts'
import type { Vector } from './model/vector.ts'
import { union, WRITER_BYTES } from './model/vector.ts'
import type { RawSnapshot } from '../../replicator/kernel/raw-snapshot.ts'
import type { Scope } from './scope.ts'
import type { CounterFault, Writer } from './writer.ts'
import { detectRollback, leaveWriter, newWriter, onCommitted, onObserved, resumedWriter, takeWriter } from './writer.ts'

/** The key prefix of all exchange records. */
export const PREFIX: Uint8Array = Uint8Array.of(...HIDDEN, hiddenOwners.exchange)
const CLAIM_MS_MIN = 50
const PAUSE_MS_MAX = 50
/** No vector has this counter, so the next step creates a writer. */
const NO_WRITER = -1

/** A step's body. Returns `'erase'` to delete the head. `attempt` counts the conflicts so far. */
export type Work = (draft: StepDraft, attempt: number) => Promise<'erase' | undefined>

export interface StepEvents {
  /** Called with the head after each step. */
  onHead (head: Head): void
  /** Called when a writer was replaced because other sites have dots of it that this node never sent. */
  onRetired (writer: Writer, verdict: NonNullable<CounterFault>): void
}

/**
 * Runs steps, the transactions that change an exchange. Each reads and writes the head, so steps exclude each other on
 * all nodes of the site without a lock. On this node they run sequentially.
 */
export class SiteSteps {
  readonly heads: HeadCache
  /** Called after each step that this node commits. */
  onCommit: ((draft: StepDraft) => void) | undefined
  latest: LatestStep | null = null
  writer: Writer
  /** Passes the writer on to the next process; null if unsupported. */
  handover: WriterHandover | null = null
  readonly #kernel: Kernel
  readonly #scope: Scope
  readonly #signal: AbortSignal
  readonly #events: StepEvents
  /** The log position at construction. Later writes keep their timestamps, even if they precede the first step. */
  #startPosition: number | null = null
  #last: Promise<unknown> = Promise.resolve()

  /** `signal` aborts the running step, and prevents new ones. */
  constructor (kernel: Kernel, scope: Scope, signal: AbortSignal, events: StepEvents) {
    this.heads = new HeadCache(kernel, scope, signal)
    this.#kernel = kernel
    this.#scope = scope
    this.#signal = signal
    this.#events = events
    this.writer = takeWriter(kernel.db, scope.name) ?? newWriter('', NO_WRITER)
    // If this rejects, the run has ended before its first step.
    kernel.readyPosition(signal).then(position => { this.#startPosition ??= position }, () => {})
  }

  /** The head, if nothing can have been written since its last step; else null. */
  get current (): Head | null {
    const { head } = this.heads.last ?? {}
    const isCurrent = head !== undefined && head.place.first - 1 === this.#kernel.currentPosition
    return isCurrent && this.writer.unexplained.size === 0 && !this.#signal.aborted ? head : null
  }

  /** Runs `fn` in mutual exclusion with this node's steps. */
  exclusive<Result> (fn: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(fn)
    this.#last = Promise.allSettled([result])
    return result
  }

  /** Runs one step, retrying after conflicts. `wiping` starts a reset or purge, whatever head is stored. */
  run (work: Work, wiping: Head['wiping'] = null): Promise<StepDraft> {
    return this.exclusive(async () => {
      for (let attempt = 0; ; attempt++) {
        this.#signal.throwIfAborted()
        const once = (): Promise<StepDraft | 'writer' | null> =>
          this.read(async snapshot => await this.#attempt(snapshot, work, attempt, wiping))
        let draft = await once()
        for (; draft === 'writer'; draft = await once()) await this.#resumeWriter()
        if (draft !== null) return draft
        if (attempt > 1) await sleep(this.#scope.env, Math.min(attempt, PAUSE_MS_MAX), this.#signal)
      }
    })
  }

  /**
   * Calls `fn` with a temporary snapshot. Returns null if the snapshot is not isolated and the head changed meanwhile.
   */
  async read<Result> (fn: (snapshot: RawSnapshot) => Promise<Result>): Promise<Result | null> {
    const snapshot = await this.#kernel.snapshot(this.#signal)
    try {
      const before = snapshot.isIsolated ? null : await this.heads.bytesAt(snapshot)
      const [outcome] = await Promise.allSettled([fn(snapshot)])
      // The coordinator has validated a committed step. A step with an unknown outcome must not run again.
      const isValid = before === null ||
        (outcome.status === 'fulfilled' ? snapshot.hasCommitted : outcome.reason?.outcome === 'unknown')
      if (!isValid && compareBytes(before, await this.heads.bytesAt(snapshot)) !== 0) return null
      if (outcome.status === 'fulfilled') return outcome.value
      throw outcome.reason instanceof WireError ? corruptError(outcome.reason) : outcome.reason
    } finally {
      await snapshot.close()
    }
  }

  /** Opens a delta on a new snapshot, which it then owns. On a store without snapshots, reads it all into memory. */
  async export (open: (snapshot: RawSnapshot) => Promise<OutgoingDelta | null>): Promise<OutgoingDelta | null> {
    if (this.#kernel.db.supports.explicitSnapshots !== true) {
      return await this.exclusive(() => this.read(async snapshot => {
        const source = await open(snapshot)
        return source && await readIntoMemory(source)
      }))
    }
    const snapshot = await this.#kernel.snapshot(this.#signal)
    let outgoing: OutgoingDelta | null = null
    try {
      return (outgoing = await open(snapshot))
    } finally {
      if (outgoing === null) await snapshot.close()
    }
  }

  /** Records a remote vector. Returns true if a step must check it for a rollback. */
  observe (vector: Vector): boolean {
    if (!vector.has(this.writer.id)) return false
    this.writer.isShared ||= this.#kernel.members > 1
    return onObserved(this.writer, vector)
  }

  /** Passes the writer to the next run on this database. Call it after the last step. */
  async handOverWriter (): Promise<void> {
    const { writer } = this
    this.writer = newWriter('', NO_WRITER)
    if (writer.unexplained.size === 0) await this.handover?.leave(writer)
    if (writer.counter > 0) leaveWriter(this.#kernel.db, this.#scope.name, writer)
  }

  async #resumeWriter (): Promise<void> {
    const next = await this.handover?.resume(this.writer, this.#signal) ?? null
    if (next === null) this.#rotateWriter()
    else if (next !== this.writer) this.writer = resumedWriter(next)
    this.#signal.throwIfAborted()
  }

  /** Replaces the writer if its next dots may already be in use. */
  #checkWriter ({ vector }: Head): void {
    const { writer } = this
    if ((vector.get(writer.id) ?? 0) !== writer.counter) return this.#rotateWriter()
    writer.isShared ||= this.#kernel.members > 1
    const verdict = detectRollback(writer)
    if (verdict === null) return
    this.#rotateWriter()
    this.#events.onRetired(writer, verdict)
  }

  /**
   * Tries a step once. Returns null after a conflict. Returns `'writer'`, without committing, if the step creates this
   * run's first versions and `#resumeWriter()` has yet to choose their writer id.
   */
  async #attempt (
    snapshot: RawSnapshot, work: Work, attempt: number, wiping: Head['wiping']
  ): Promise<StepDraft | 'writer' | null> {
    const { env, keys } = this.#scope
    const began = env.now()
    const stored = wiping === null ? await this.heads.at(snapshot) : await this.#purging(snapshot, wiping)
    const head = stored === null ? await this.#firstHead(snapshot, wiping) : withClockOf(snapshot, stored.head)
    this.#checkWriter(head)
    const last = { writer: this.writer.id, counter: this.writer.counter }
    const draft = new StepDraft(snapshot, this.#scope, head, last)
    // There is nothing left to purge.
    if (wiping === 'purge' && head.wiping === null) return draft
    const isErased = await work(draft, attempt) === 'erase'
    if (last.counter > this.writer.counter && this.handover?.isPending === true) return 'writer'
    if (stored === null && wiping !== 'purge') await register(draft)
    if (!draft.isDirty && stored !== null) {
      this.#keep({ ...stored, head }, snapshot, snapshot.position)
      return draft
    }

    head.stamp = env.randomBytes(ID_BYTES).toHex()
    if (last.counter > this.writer.counter) head.vector = union(head.vector, new Map([[last.writer, last.counter]]))
    const out = draft.finish()
    const base = head.wiping === null ? baseFor(head, stored?.base ?? FIRST_BASE) : FIRST_BASE
    if (base.id === head.stamp) out.add(keys.base, encodeBase(base))
    const bytes = encodeHead(head, base)
    out.add(keys.head, isErased ? null : bytes)
    if (isErased) out.add(keys.registration, null)
    // A retry claims its keys, so that other transactions cannot starve it.
    const claimMs = attempt === 0 ? 0 : Math.ceil(2 * (env.now() - began)) + CLAIM_MS_MIN
    try {
      await snapshot.commit(out.finish(), [keys.head, RESTORING, ...draft.guarded], draft.ranges, claimMs)
    } catch (error) {
      const { code, outcome } = error as ReplicatorError
      if (code === codes.conflict) return null
      // The outcome is unknown, so never reuse these dots: another node may send them even if this site loses them.
      if (outcome !== 'aborted') this.#rotateWriter()
      throw error
    }
    onCommitted(this.writer, last.counter)
    this.latest = stored && latestOf(stored.head, draft)
    this.#keep(isErased ? null : { bytes, base, head }, snapshot, snapshot.position + 1)
    this.onCommit?.(draft)
    return draft
  }

  /** Returns the head only to continue a purge. Any other head is discarded, so damage is tolerated. */
  async #purging (snapshot: RawSnapshot, wiping: 'reset' | 'purge'): Promise<StoredHead | null> {
    const stored = await this.heads.at(snapshot).catch((error: ReplicatorError) => {
      if (error instanceof WireError || error.code === codes.logCorrupt) return null
      if (wiping === 'purge' && error.code === codes.exchangeMismatch) return null
      throw error
    })
    return wiping === 'purge' && stored?.head.wiping === wiping ? stored : null
  }

  async #firstHead (snapshot: RawSnapshot, wiping: Head['wiping']): Promise<Head> {
    const head = newHead(snapshot, this.#scope)
    if (wiping === 'purge' && (await this.heads.bytesAt(snapshot)).length === 0) return head
    const began = this.#startPosition ?? Infinity
    if (wiping !== null || began >= snapshot.position) return { ...head, wiping }
    // Data restored meanwhile count as predating the exchange.
    return await snapshot.wasWritten(RESTORING, began + 1) ? head : { ...head, place: snapshot.placeAt(began + 1) }
  }

  /** Caches the head. `end` is the applied position if nothing but this step followed the snapshot. */
  #keep (stored: StoredHead | null, snapshot: RawSnapshot, end: number): void {
    const isNewest = snapshot.applied === end
    // Skip the step's own log entry, which needs no version.
    if (isNewest && stored?.head.place.first === snapshot.position + 1) stored.head.place = snapshot.placeAt(end + 1)
    this.#startPosition = Infinity
    this.heads.keep(stored, isNewest)
    if (stored !== null) this.#events.onHead(stored.head)
  }

  #rotateWriter (): void {
    this.writer = newWriter(this.#scope.env.randomBytes(WRITER_BYTES).toHex())
  }
}

/** Creates a head that treats all existing data as predating the exchange. */
export function newHead (snapshot: RawSnapshot, { range }: Scope): Head {
  const { position, stamp } = snapshot
  return firstHead(snapshot.placeAt(position + 1), stamp.time, Math.max(1, stamp.age), range[0])
}

/**
 * Copies the head, keeping the site's clock (the log's age plus `offset`) continuous. A restored database has a new
 * log, whose age starts over, so `offset` is then recomputed from the wall time that has passed.
 */
function withClockOf (snapshot: RawSnapshot, head: Head): Head {
  if (snapshot.knows(head.place)) return { ...head }
  return { ...head, offset: head.now + Math.max(0, snapshot.stamp.time - head.time) - snapshot.stamp.age }
}

function corruptError (cause: WireError): ReplicatorError {
  const message = `A record of an exchange is damaged (${cause.message}): call reset() or purge() on it`
  return new ReplicatorError(codes.logCorrupt, message, { cause })
}
