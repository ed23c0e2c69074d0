import { onAbort } from '../../../base/wait.ts'
import type { Change } from '../format.ts'
import type { Settings } from './connection.ts'
import { connect, isGone } from './connection.ts'
import type { CopyError } from './error.ts'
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
  readonly #settings: Settings
  readonly #onReport: (report: Report) => void
  readonly #asked = new Set<string>()
  #state: State
  /** The store holds nothing of another owner. */
  #isClaimed = false
  #reports = 0
  #isLive = false
  #error: Error | null = null
  #heartbeatMs = 0
  #failures = 0
  /** A server has streamed to this copy, in this page or an earlier one, so its URL is right. */
  #hasWorked = false
  /** Begins the next request now, unless one is still catching up. */
  #hurry = (): void => {}

  constructor (store: Store, owner: string, settings: Settings, onReport: (report: Report) => void) {
    this.#store = store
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
    this.#hurry = () => {}
    for await (const events of connect(url, this.#state.position, this.#settings, attempt)) {
      let changes: Change[] = []
      let state = this.#state
      let isReady = false
      for (const event of events) {
        if (event.type === 'open') [this.#heartbeatMs, this.#hasWorked] = [event.heartbeatMs, true]
        if (event.type === 'reset' || (event.type === 'open' && !event.resumed)) {
          await this.#reset()
          ;[changes, state, isReady] = [[], this.#state, false]
        } else if (event.type === 'changes') {
          for (const change of event.changes) changes.push(change)
          state = { ...state, position: event.position }
        } else if (event.type === 'ready') [state, isReady] = [{ ...state, complete: true }, true]
      }
      if (state !== this.#state) await this.#store.write(changes, state)
      this.#state = state
      const synced = isReady ? asked.splice(0) : []
      if (isReady) {
        for (const id of synced) this.#asked.delete(id)
        ;[this.#isLive, this.#error, this.#failures] = [true, null, 0]
        this.#hurry = () => { attempt.abort(this) }
        if (this.#asked.size > 0) this.#hurry()
      }
      this.#report(changes.length > 0, synced)
    }
  }

  async #reset (): Promise<void> {
    this.#state = { ...this.#state, position: '', complete: false }
    this.#isLive = false
    this.#hurry = () => {}
    this.#report()
    await this.#store.clear()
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
