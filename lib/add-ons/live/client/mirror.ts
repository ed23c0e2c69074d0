import { asyncDispose } from '../../../base/async-dispose.ts'
import { assertSignal } from '../../../base/abort-error.ts'
import type { AnyLevel } from '../../../base/any-level.ts'
import { assertOptions } from '../../../base/options.ts'
import { abortable, onAbort } from '../../../base/wait.ts'
import type { Mutators } from '../format.ts'
import { isMutators } from '../format.ts'
import type { Fetch, Settings } from './connection.ts'
import type { CopyError } from '../../../base/page/error.ts'
import { errorOf, withStoreCode } from '../../../base/page/error.ts'
import { onPageResume, PAGE_WAIT_MS, pageRunning, unlessBlocked } from '../../../base/page/suspension.ts'
import type { Watcher } from './internals.ts'
import { copyInternals } from './internals.ts'
import type { Report } from './leader.ts'
import { Leader } from './leader.ts'
import type { OutboxContents } from './outbox.ts'
import { Outbox } from './outbox.ts'
import type { Delta } from './revision.ts'
import { mirrorsOf, Store, WRITABLE } from './store.ts'
import type { Tabs } from './tabs.ts'
import { sharedStoreOf } from './tabs.ts'

export interface MirrorOptions<M extends Mutators = Mutators> {
  /**
   * Must equal the server's `user`, which is `''` for public data. If a different user logs in from another tab, this
   * check keeps that user's data out of this copy.
   */
  user: string
  /**
   * The functions that `mutate()` can run. This option needs a `user` other than `''`, and the server needs functions
   * of the same names.
   */
  mutators?: M | undefined
  /** The function that sends each request. Pass your own to add headers or credentials. Default: the global `fetch`. */
  fetch?: Fetch | undefined
  /**
   * Renews the credentials after a 401 or 403, before the request is retried. It runs in the tab that holds the
   * connection. Return `false` if the user is logged out. If the login state is unknown, throw, and the page retries
   * later. If you return `false` or the server refuses the retry, the local copy is cleared. A refused POST with
   * mutations never clears the copy.
   */
  renew?: (() => unknown) | undefined
  /**
   * The timeout for a server response, for `renew()`, and for a mutator. The page also reconnects if a heartbeat is
   * this late.
   * @defaultValue 15,000
   */
  timeoutMs?: number | undefined
}

/** What `mutate()` takes after the name: the mutator's second parameter, if it has one. */
type ArgsOf<Mutator extends Mutators[string]> = Parameters<Mutator> extends [unknown?]
  ? []
  : undefined extends Parameters<Mutator>[1] ? [args?: Parameters<Mutator>[1]] : [args: Parameters<Mutator>[1]]

/** A message between the mirrors of one database. The owner '' announces a purge. */
type Message = Delta | { readonly owner: string } & (
  | { readonly asks: readonly string[] }
  /** A message between tabs keeps only the text of an error, so its fields travel beside it. */
  | { readonly report: Report, readonly code: string | undefined, readonly status?: number | undefined }
)

/** `optionsOf()` is not used here, because it would add a tenth to the size of the client. */
const known = new Set(['user', 'fetch', 'renew', 'timeoutMs', 'mutators'])

/**
 * Keeps a copy of what `quorum-level/live` streams at a URL, or at any of several, in `db`. Resolves without
 * the network, once `db` holds no data of another user or URL.
 */
export async function mirror<K = string, V = string, M extends Mutators = Mutators> (
  db: AnyLevel<K, V>, url: string | URL | ReadonlyArray<string | URL>, options: MirrorOptions<M>
): Promise<Copy<K, V, M>> {
  if (typeof db?.sublevel !== 'function') throw new TypeError("The argument 'db' must be an abstract-level database")
  const given: unknown[] = [url].flat()
  if (given.length === 0 || !given.every(each => typeof each === 'string' || each instanceof URL)) {
    throw new TypeError("The argument 'url' must be a URL, or an array of them")
  }
  const urls = given.map(each => new URL(each, globalThis.location?.href))
  if (typeof options?.user !== 'string') throw new TypeError("The option 'user' must be a string: '' for public data")
  assertOptions(options, known)
  const { user, mutators, fetch = globalThis.fetch, renew = () => {}, timeoutMs = 15_000 } = options
  for (const [name, option] of Object.entries({ fetch, renew })) {
    if (typeof option !== 'function') throw new TypeError(`The option '${name}' must be a function`)
  }
  if (typeof timeoutMs !== 'number' || !(timeoutMs >= 1 && timeoutMs <= 1e7)) {
    throw new RangeError("The option 'timeoutMs' must be from 1 to 10,000,000")
  }
  if (mutators !== undefined && (user === '' || !isMutators(mutators))) {
    throw new TypeError("The option 'mutators' must be an object of functions, and needs a user")
  }
  await db.open({ passive: true })
  const settings = { user, fetch, renew, timeoutMs, mutators }
  return await new Promise((resolve, reject) => new Copy(db, urls, settings, resolve, reject))
}

/** Emits `change` when the data, the outbox or one of its fields have changed. */
class Copy<K = string, V = string, M extends Mutators = Mutators> extends EventTarget {
  /** Read the copy here, with the encodings of the given database. It closes when the mirror ends. */
  readonly db: AnyLevel<K, V>
  /** 'live': up to date, and following. 'syncing': connecting, or catching up. The other two are final. */
  status: 'syncing' | 'live' | 'failed' | 'closed' = 'syncing'
  /** Whether the copy holds the whole range as of some moment, perhaps an old one. */
  complete = false
  /** Why the copy, or its last attempt to connect, failed. While it is 'live': why its mutations wait. */
  error: CopyError | null = null

  readonly #owner: string
  /** Whether other tabs may use the database. */
  readonly #isShared: boolean
  readonly #store: Store
  readonly #outbox: Outbox | null
  readonly #tabs: Tabs<Message>
  readonly #stop = new AbortController()
  readonly #syncs = new Map<string, [resolve: () => void, reject: (error: unknown) => void]>()
  readonly #watchers = new Set<Watcher>()
  readonly #ended: Promise<void>
  #onOpen = (): void => {}
  #leader: Leader | null = null
  #hasReport = false
  #isOpen = false
  #checking: Promise<void> | undefined
  /** Ends the wait for the next report. */
  #unwatch = (): void => {}

  constructor (
    db: AnyLevel, urls: URL[], settings: Settings, onOpen: (copy: Copy<K, V, any>) => void,
    onFail: (error: unknown) => void
  ) {
    super()
    const { pathname, search } = urls[0] as URL
    this.#owner = JSON.stringify([settings.user, pathname + search]) + (settings.mutators ? WRITABLE : '')
    this.#isShared = sharedStoreOf(db) !== undefined
    const waitMs = Math.max(PAGE_WAIT_MS, settings.timeoutMs)
    this.#tabs = mirrorsOf(db, message => { this.#onMessage(message) })
    this.#store = new Store(db, waitMs, hasGrown => { this.#onOutbox(hasGrown) })
    this.#outbox = settings.mutators ? new Outbox(db, this.#store, this.#owner, settings) : null
    this.db = this.#store.view
    this.#store.onDelta = delta => {
      if (this.#stop.signal.aborted) return
      this.#tabs.post(delta)
      this.#notify(delta)
    }
    copyInternals.set(this, { db, store: this.#store, owner: this.#owner, watchers: this.#watchers })
    this.addEventListener('change', () => { this.#notify() })
    const resource = this as never
    db.attachResource(resource)
    const opened = new Promise<void>(resolve => {
      this.#onOpen = () => {
        this.#isOpen = true
        resolve()
        onOpen(this)
      }
    })
    this.#ended = this.#run(urls.map(String), settings).finally(() => { db.detachResource(resource) })
    // `onFail` has no effect once `mirror()` has resolved.
    const reported = this.#ended.then(() => { onFail(this.#stop.signal.reason) }, onFail)
    if (!this.#isShared) return
    this.#awaitReport()
    onAbort(this.#stop.signal, onPageResume(() => { void this.#onResume() }))
    unlessBlocked(Promise.race([opened, reported]), waitMs).catch((error: Error) => {
      this.#end('failed', error)
      // Reject now, because the blocked read keeps the mirror from ending.
      onFail(error)
    })
  }

  /** Resolves when the copy is complete and has every write that was acknowledged before the call, on any node. */
  async sync (options: { signal?: AbortSignal | undefined } = {}): Promise<void> {
    const signal = signalIn(options)
    this.#stop.signal.throwIfAborted()
    const id = String(Math.random())
    const done = new Promise<void>((resolve, reject) => { this.#syncs.set(id, [resolve, reject]) })
    this.#requestSync([id])
    await abortable(done, signal).finally(() => this.#syncs.delete(id))
  }

  /**
   * Runs a mutator on the copy, and queues the call for the server. Resolves with the mutation's id once it is stored
   * and shows in `db`. Rejects, and stores nothing, if the mutator throws or the copy is not complete.
   *
   * @example await copy.mutate('take', { id: 'milk' })
   */
  async mutate<Name extends keyof M & string> (name: Name, ...[args]: ArgsOf<M[Name]>): Promise<string> {
    this.#stop.signal.throwIfAborted()
    const id = await this.#requireOutbox().mutate(name, args, this.#stop.signal)
    this.#announce(true)
    return id
  }

  /** The mutations of all tabs that are pending or rejected. It also works after the mirror has ended. */
  async outbox (): Promise<OutboxContents> { return await this.#requireOutbox().list() }

  /** Forgets a rejected mutation. Any other id is ignored. */
  async dismiss (id: string): Promise<void> {
    this.#stop.signal.throwIfAborted()
    await this.#requireOutbox().dismiss(id)
    this.#announce(false)
  }

  /**
   * Takes a pending mutation out of the outbox and of `db`, at once. Resolves with true if it will never be applied,
   * and with false if it is too late for that. If a request with it has had no answer, this waits for a server.
   *
   * @example if (!await copy.cancel(id)) tell('Too late')
   */
  async cancel (id: string, options: { signal?: AbortSignal | undefined } = {}): Promise<boolean> {
    const signal = signalIn(options)
    for (let isFirst = true; ; isFirst = false) {
      this.#stop.signal.throwIfAborted()
      const changed = new Promise(resolve => { this.addEventListener('change', resolve, { once: true }) })
      const isInTime = await this.#requireOutbox().cancel(id)
      if (isFirst && !this.#stop.signal.aborted) {
        this.#announce(false)
        // Like `sync()`, this ends the backoff: the mutation may have blocked the others.
        this.#requestSync([id])
      }
      if (isInTime !== undefined) return isInTime
      await abortable(changed, signal)
    }
  }

  /** Ends the mirror. The copy stays in the given database, which stays open. */
  async close (): Promise<void> {
    this.#end('closed', errorOf('LEVEL_REPLICATOR_CLOSED', 'The copy is closed'))
    await this.#ended
  }

  async [asyncDispose] (): Promise<void> { await this.close() }

  async #run (urls: string[], settings: Settings): Promise<void> {
    const { signal } = this.#stop
    try {
      this.#requestSync([])
      const stored = await this.#store.read()
      if (stored?.owner === this.#owner && !this.#hasReport && !signal.aborted) {
        this.complete = stored.complete
        this.#onOpen()
      }
      await this.#tabs.lead(async (term, hasLost) => {
        if (hasLost) this.#checking = this.#checkOwner()
        if (this.#checking) await this.#checking
        term.throwIfAborted()
        const leader = this.#leader = new Leader(this.#store, this.#outbox, this.#owner, settings, term, report => {
          const { code, status, message } = report.error ?? {}
          // The error's `cause` may not be cloneable.
          const error = report.error && new Error(message)
          this.#tabs.post({ owner: this.#owner, report: { ...report, error }, code, status })
          this.#onReport(report)
        })
        onAbort(term, () => {
          this.#leader = null
          if (signal.aborted) return
          this.#setStatus('syncing', this.complete, null)
          // The next leader may have reported already. A suspended page catches up when it resumes.
          if (!pageRunning().aborted) void this.#onResume()
        })
        leader.requestSync([...this.#syncs.keys()])
        await leader.run(urls)
        // Throwing makes `lead()` request a lost lock again.
        term.throwIfAborted()
      }, signal, () => this.#checking)
    } catch (error) {
      this.#end('failed', withStoreCode(error) as Error)
    }
    this.#tabs.close()
    // Let a running mutation finish. If the lock is unavailable, that mutation reports the error.
    if (this.#outbox !== null) await Promise.allSettled([this.#store.writers.lead(async () => {})])
    await this.#store.close()
  }

  /** A suspended page may have missed the message that ends its mirror. Leading would delete the new owner's outbox. */
  async #checkOwner (): Promise<void> {
    try {
      if (await this.#store.isTaken(this.#owner, this.#isOpen)) throw replacedError()
    } catch (error) {
      this.#end('failed', withStoreCode(error) as Error)
    }
  }

  /** Other tabs may have changed the copy while this page was suspended. */
  async #onResume (): Promise<void> {
    await (this.#checking = this.#checkOwner())
    if (this.#stop.signal.aborted) return
    this.#requestSync([...this.#syncs.keys()])
    this.dispatchEvent(new Event('change'))
  }

  #requireOutbox (): Outbox {
    if (this.#outbox === null) throw new TypeError("This needs the option 'mutators'")
    return this.#outbox
  }

  #announce (hasGrown: boolean): void {
    if (!this.#stop.signal.aborted) this.#store.writers.post(hasGrown)
    this.#onOutbox(hasGrown)
  }

  #onOutbox (hasGrown: boolean): void {
    if (this.#stop.signal.aborted || this.#outbox === null) return
    if (hasGrown) this.#leader?.onMutation()
    this.dispatchEvent(new Event('change'))
  }

  #notify (delta?: Delta): void {
    for (const watcher of this.#watchers) watcher(delta)
  }

  #requestSync (asks: string[]): void {
    if (this.#leader === null) this.#tabs.post({ owner: this.#owner, asks })
    else this.#leader.requestSync(asks)
  }

  #onMessage (message: Message): void {
    if ('changes' in message) this.#notify(message)
    else if ('asks' in message) {
      if (message.owner === this.#owner) this.#leader?.requestSync(message.asks)
      else this.#end('failed', replacedError())
    } else if (message.owner === this.#owner) {
      const { report, code, status } = message
      if (report.error) Object.assign(report.error, { code }, status && { status })
      // While writes wait, each heartbeat repeats their error, which is no change.
      const isRepeated = report.isLive && report.error?.message === this.error?.message
      this.#onReport(isRepeated ? { ...report, error: this.error } : report)
    }
  }

  #onReport ({ isLive, complete, changed, synced, withinMs, error, isFirst }: Report): void {
    if (this.#stop.signal.aborted) return
    this.#hasReport = true
    this.#onOpen()
    this.#unwatch()
    if (this.#leader === null || (isLive && this.#isShared)) this.#watch(withinMs)
    // A new leader does not know the earlier `sync()` calls.
    if (this.#leader === null && isFirst && this.#syncs.size > 0) this.#requestSync([...this.#syncs.keys()])
    this.#setStatus(isLive ? 'live' : 'syncing', complete, error, changed)
    for (const id of synced) this.#syncs.get(id)?.[0]()
  }

  /** Asks for a report if none comes within `ms`. */
  #watch (ms: number): void {
    const timer = setTimeout(async () => {
      if (this.status === 'live') this.#setStatus('syncing', this.complete, null)
      if (!this.#isShared || this.#stop.signal.aborted) return
      this.#awaitReport()
      // This page may itself have been frozen. Its request would end the mirrors of a later login.
      await this.#checkOwner()
      if (this.#leader === null && !this.#stop.signal.aborted) this.#requestSync([])
    }, ms)
    this.#unwatch = () => { clearTimeout(timer) }
  }

  /** Shows an error if no report arrives: another tab is then frozen, holding a lock or an open transaction. */
  #awaitReport (): void {
    const reported = new Promise<void>(resolve => { this.#unwatch = resolve })
    unlessBlocked(reported, PAGE_WAIT_MS).catch((error: Error) => { this.#setStatus('syncing', this.complete, error) })
  }

  #end (status: 'failed' | 'closed', error: Error): void {
    if (this.#stop.signal.aborted) return
    this.#stop.abort(error)
    this.#unwatch()
    // Close immediately, because the data may now become another user's. `Store.close()` reports any failure.
    this.db.close().catch(() => {})
    for (const [, reject] of this.#syncs.values()) reject(error)
    this.#setStatus(status, false, status === 'failed' ? error : null)
  }

  #setStatus (status: Copy['status'], complete: boolean, error: Error | null, changed = false): void {
    // Notify watchers even without a change: a tab may have died before announcing its batch.
    if (!changed && status === this.status && complete === this.complete && error === this.error) return this.#notify()
    Object.assign(this, { status, complete, error })
    this.dispatchEvent(new Event('change'))
  }
}

function replacedError (): Error {
  return errorOf('LEVEL_REPLICATOR_CLOSED', 'The copy was purged, or replaced by another')
}

/**
 * Ends all mirrors of `db`, in every tab, and deletes their copy and their outbox. If another page holds that up for 15
 * seconds, it rejects with LEVEL_TIMEOUT, and still does it as soon as it can.
 */
export async function purge (db: AnyLevel): Promise<void> {
  if (db.status !== 'open') await db.open({ passive: true })
  const tabs = mirrorsOf<Message>(db, () => {})
  const store = new Store(db)
  tabs.post({ owner: '', asks: [] })
  const running = pageRunning()
  // An unreadable outbox must not prevent the purge. Null means that the read was interrupted.
  const reading = store.lastMutation().then(last => running.aborted ? null : last, () => undefined)
  const purging = tabs.lead(async (held, hasLost) => {
    const before = await reading
    // While this page was suspended or stopped, somebody may have logged in, and written.
    const last = hasLost || running.aborted ? await store.lastMutation() : undefined
    if (before === null && last?.id !== undefined) {
      const message = 'The page was suspended, and the unsent writes may be those of a later login: if not, purge again'
      throw errorOf('LEVEL_REPLICATOR_CLOSED', message)
    }
    const isLater = last && before !== null &&
      (last.owner !== before?.owner || last.n !== before.n || (last.id ?? before.id) !== before.id)
    if (!isLater) await store.clear('', held)
  })
    .catch((error: unknown) => { throw withStoreCode(error) })
    .finally(() => {
      tabs.close()
      return store.close()
    })
  await (sharedStoreOf(db) ? unlessBlocked(purging, PAGE_WAIT_MS) : purging)
}

export type { Copy }

function signalIn (options: { signal?: AbortSignal | undefined }): AbortSignal | undefined {
  assertOptions(options, new Set(['signal']))
  assertSignal(options.signal)
  return options.signal
}
