import { onAbort } from '../../../base/wait.ts'
import type { Change, Receipt } from '../format.ts'
import type { Settings } from './connection.ts'
import { connect, isGone } from './connection.ts'
import type { CopyError } from './error.ts'
import type { Outbox } from './outbox.ts'
import type { State, Store } from './store.ts'

/** What the leader tells every mirror of its database, its own included. */
export interface Report {
  /** Of this leader. */
  readonly isFirst: boolean
  readonly isLive: boolean
  readonly complete: boolean
  /** The data have changed since the last report. */
  readonly changed: boolean
  /** The calls of `sync()` that are done. */
  readonly synced: readonly string[]
  /** While it is live, the next report comes within this time. */
  readonly withinMs: number
  /** Why the last attempt failed, until one succeeds. */
  readonly error: CopyError | null
}

const PAUSE_FIRST_MS = 500
const PAUSE_MAX_MS = 15_000

/** The one mirror of a database that has a connection, and writes. */
export class Leader {
  readonly #store: Store
  readonly #outbox: Outbox | null
  readonly #settings: Settings
  readonly #onReport: (report: Report) => void
  readonly #asked = new Set<string>()
  #state: State
  /** The store holds nothing of another owner. */
  #isClaimed = false
  #reports = 0
  #isLive = false
  #hasPending = false
  #error: Error | null = null
  #heartbeatMs = 0
  #failures = 0
  /** A server has streamed to this copy, in this page or an earlier one, so its URL is right. */
  #hasWorked = false
  /** Begins the next request now, unless one is still catching up. */
  #hurry = (): void => {}

  constructor (
    store: Store, outbox: Outbox | null, owner: string, settings: Settings, onReport: (report: Report) => void
  ) {
    this.#store = store
    this.#outbox = outbox
    this.#settings = settings
    this.#onReport = onReport
    this.#state = { owner, position: '', complete: false }
  }

  /** Only a request that begins after the call tells what was acknowledged before it, in the range or not. */
  ask (ids: readonly string[]): void {
    for (const id of ids) this.#asked.add(id)
    if (ids.length > 0) this.#hurry()
    else this.#report()
  }

  /** Sends a new mutation as soon as the copy is live. That shortens no pause. */
  onMutation (): void {
    this.#hasPending = true
    if (this.#isLive) this.#hurry()
  }

  /** Until `stop` aborts. Rejects after a logout, if the store fails, or if all URLs are gone or none has worked. */
  async run (urls: readonly string[], stop: AbortSignal): Promise<void> {
    const stored = await this.#store.read()
    if (stored?.owner === this.#state.owner) this.#state = stored
    else await this.#reset()
    this.#isClaimed = true
    this.#hasWorked = this.#state.position !== ''
    const plausible = new Set(urls)
    this.#report()
    for (let turn = Math.floor(Math.random() * urls.length); !stop.aborted;) {
      const attempt = new AbortController()
      const unlisten = onAbort(stop, () => { attempt.abort() })
      const url = urls[turn % urls.length] as string
      try {
        await this.#follow(url, attempt)
      } catch (error) {
        const { code } = error as CopyError
        if (code === 'LEVEL_UNAUTHORIZED') await this.#reset()
        if (code === 'LEVEL_PROTOCOL_ERROR') {
          // While a server is being deployed, its proxy may answer 404, or with a page.
          plausible.delete(url)
          if (isGone(error)) urls = urls.filter(other => other !== url)
          if (urls.length === 0 || (!this.#hasWorked && plausible.size === 0)) throw error
        } else if (code !== 'LEVEL_CONNECTION_LOST') throw error
        if (stop.aborted || attempt.signal.reason === this) continue
        turn++
        this.#isLive = false
        this.#error = error as Error
        await this.#pause(stop)
      } finally {
        unlisten()
      }
    }
  }

  async #follow (url: string, attempt: AbortController): Promise<void> {
    const asked = [...this.#asked]
    const outbox = this.#outbox
    this.#hurry = () => {}
    const sending = await outbox?.next(this.#isLive)
    let [changes, state]: [Change[], State] = [[], this.#state]
    let receipt: Receipt | undefined
    let isReplacement = false
    for await (const events of connect(url, state.position, this.#settings, attempt, sending?.push)) {
      let isReady = false
      for (const event of events) {
        if (event.type === 'open') {
          [this.#heartbeatMs, this.#hasWorked, receipt] = [event.heartbeatMs, true, event.receipt]
        }
        if (event.type === 'reset' || (event.type === 'open' && !event.resumed)) {
          // Emptying a copy with mutators would hide what is pending.
          isReplacement = outbox !== null && this.#state.complete
          if (isReplacement) this.#suspend()
          else await this.#reset()
          ;[changes, state, isReady] = [[], this.#state, false]
        } else if (event.type === 'changes') {
          for (const change of event.changes) changes.push(change)
          state = { ...state, position: event.position }
        } else if (event.type === 'ready') [state, isReady] = [{ ...state, complete: true }, true]
      }
      // Before `ready`, nobody knows which mutations of the push the data include. So a complete copy waits for it.
      if (!isReady && this.#state.complete && (isReplacement || receipt !== undefined)) continue
      const update = { changes, isReplacement, receipt: isReady ? receipt : undefined, isNew: sending?.isNew }
      if (state !== this.#state) await (outbox?.write(update, state) ?? this.#store.write(changes, state))
      ;[this.#state, changes, isReplacement] = [state, [], false]
      // Also at each heartbeat: a tab may have died before it could announce its mutation.
      if (outbox !== null) this.#hasPending = await outbox.hasPending()
      const synced = isReady ? asked.splice(0) : []
      if (isReady) {
        for (const id of synced) this.#asked.delete(id)
        // The pauses keep growing if a server streams, but refuses pushes.
        if (sending || !this.#hasPending) this.#failures = 0
        ;[this.#isLive, this.#error, receipt] = [true, null, undefined]
        this.#hurry = () => { attempt.abort(this) }
      }
      if (this.#isLive && (this.#hasPending || this.#asked.size > 0)) this.#hurry()
      this.#report(update.changes.length > 0 || update.isReplacement || update.receipt !== undefined, synced)
    }
  }

  /** The copy is not up to date until the next `ready`, and the present request must go on until then. */
  #suspend (): void {
    this.#isLive = false
    this.#hurry = () => {}
    this.#report()
  }

  async #reset (): Promise<void> {
    this.#state = { ...this.#state, position: '', complete: false }
    this.#suspend()
    await this.#store.clear(this.#state.owner)
    await this.#store.write([], this.#state)
    this.#report(true)
  }

  /** Random, so that the clients of a dead node do not all arrive at the next one together. */
  #pause (stop: AbortSignal): Promise<void> {
    const pauseMs = Math.random() * Math.min(PAUSE_MAX_MS, PAUSE_FIRST_MS * 2 ** this.#failures++)
    return new Promise(resolve => {
      const timer = setTimeout(() => { this.#hurry() }, pauseMs)
      this.#hurry = () => {
        clearTimeout(timer)
        stop.removeEventListener('abort', this.#hurry)
        resolve()
      }
      stop.addEventListener('abort', this.#hurry)
      this.#report()
    })
  }

  #report (changed = false, synced: readonly string[] = []): void {
    // A report says that the data are this owner's.
    if (!this.#isClaimed) return
    const withinMs = 2 * (this.#heartbeatMs + this.#settings.timeoutMs)
    const [{ complete }, isFirst] = [this.#state, this.#reports++ === 0]
    this.#onReport({ isFirst, isLive: this.#isLive, complete, changed, synced, withinMs, error: this.#error })
  }
}
