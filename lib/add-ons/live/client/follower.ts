/**
 * Follows a complete stored copy for one collection. It loads the range once, and then applies each delta that starts
 * at its revision. After any other notification it reads the stored revision, and reloads unless deltas lead there. So
 * a lost or late message costs only time. It takes no lock, and writes nothing.
 */
import { errorOf, withStoreCode } from '../../../base/page/error.ts'
import { pageResumed, pageRunning } from '../../../base/page/suspension.ts'
import type { CopyInternals } from './internals.ts'
import type { Range } from './range.ts'
import type { Delta, Records } from './revision.ts'
import { isSealed, revisionOf } from './revision.ts'
import type { Write } from './rows.ts'
import type { State } from './store.ts'
import { fromBytes } from './store.ts'

export interface Sink {
  onWrites (writes: readonly Write[], isReplacement: boolean): void
  /** The store has no complete copy of this owner. */
  onIncomplete (): void
  /** A read has failed. The next update starts another load. */
  onError (error: Error): void
}

/** How long after its commit the delta of another tab is still expected. */
const LATE_MS = 250

export class Follower {
  readonly #copy: CopyInternals
  readonly #range: Range<any, unknown>
  /** Null after `stop()`. */
  #sink: Sink | null
  /** The sink's revision. Undefined while no delta may be applied. */
  #revision: string | undefined
  /** The deltas that could not be applied yet, by the revision at which they start. */
  readonly #waiting = new Map<string, Delta>()
  /** The revisions reached during the current check. Null between checks. */
  #seenRevisions: Set<string | undefined> | null = null
  /** The first state that was read, which any release may have stored. */
  #firstState: string | undefined
  #isCheckDue = false
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor (copy: CopyInternals, range: Range<any, unknown>, sink: Sink) {
    this.#copy = copy
    this.#range = range
    this.#sink = sink
  }

  onUpdate (delta?: Delta): void {
    if (delta !== undefined) {
      this.#waiting.set(delta.from, delta)
      const writes = this.#advance()
      if (writes.length > 0) this.#sink?.onWrites(writes, false)
      if (this.#waiting.size === 0) return
    }
    this.#isCheckDue = true
    if (this.#seenRevisions === null) void this.#run()
  }

  stop (): void {
    this.#sink = null
    clearTimeout(this.#timer)
  }

  /** Moves the revision along the waiting deltas, and returns their writes. */
  #advance (): Write[] {
    const writes: Write[] = []
    while (this.#revision !== undefined) {
      const delta = this.#waiting.get(this.#revision)
      if (delta === undefined) break
      this.#waiting.delete(delta.from)
      this.#revision = delta.to
      this.#seenRevisions?.add(delta.to)
      for (const [key, value] of delta.changes) {
        writes.push([fromBytes(key), value === undefined ? value : fromBytes(value)])
      }
    }
    return writes
  }

  async #run (): Promise<void> {
    while (this.#isCheckDue && this.#sink) {
      try {
        await this.#check(this.#seenRevisions = new Set([this.#revision]))
      } catch (error) {
        this.#forget()
        this.#sink?.onError(withStoreCode(error) as Error)
      }
    }
    this.#seenRevisions = null
  }

  async #check (passed: ReadonlySet<string | undefined>): Promise<void> {
    await pageResumed()
    this.#isCheckDue = false
    const earlier = [...this.#waiting.keys()]
    const records = await this.#copy.store.records()
    if (!this.#isComplete(records)) {
      this.#forget()
      return this.#sink?.onIncomplete()
    }
    this.#firstState ??= records[0]
    if (!isSealed(records) && records[0] !== this.#firstState) {
      throw errorOf('LEVEL_UPGRADE_NEEDED', 'A tab with quorum-level 0.9.0 or older writes to this copy: reload it')
    }
    const stored = revisionOf(records)
    if (!passed.has(stored) && this.#revision !== undefined && this.#sink) {
      await new Promise(resolve => { this.#timer = setTimeout(resolve, LATE_MS) })
    }
    // These deltas were committed before the read, so the stored revision includes them.
    for (const from of earlier) this.#waiting.delete(from)
    if (!passed.has(stored) && this.#sink) await this.#load()
  }

  async #load (): Promise<void> {
    const { store } = this.#copy
    await store.data.open({ passive: true })
    this.#forget()
    const running = pageRunning()
    // Reads see the store in the order of their calls, unless a suspension repeats one. They begin together, so that
    // even a busy writer rarely gets between them.
    const [before, entries, after] =
      await Promise.all([store.records(), store.data.iterator(this.#range.bounds).all(), store.records()])
    if (running.aborted || !this.#isComplete(after) || revisionOf(before) !== revisionOf(after)) {
      this.#isCheckDue = true
      return
    }
    this.#revision = revisionOf(after)
    this.#sink?.onWrites([...entries, ...this.#advance()], true)
  }

  #forget (): void {
    this.#revision = undefined
    this.#waiting.clear()
  }

  #isComplete ([text]: Records): boolean {
    const state: State | undefined = text && JSON.parse(text)
    return state?.owner === this.#copy.owner && state.complete
  }
}
