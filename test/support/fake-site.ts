/**
 * Several pages of one site in this process. Each has its own instance of the package and its own globals, and they share
 * IndexedDB, Web Locks and channels. A page can be cached or stopped at any call of its store.
 */
import 'fake-indexeddb/auto'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { BrowserLevel } from 'browser-level'
import { buildSync } from 'esbuild'

/** A cached page gets `pagehide` and misses messages. A stopped one gets no event, and keeps its locks. */
export type Suspension = 'cached' | 'stopped'
/** `before` a call reaches IndexedDB, as behind a slow wrapper; `during` its transaction; `after` that has ended. */
export type Phase = 'before' | 'during' | 'after'

interface LockEntry { name: string, mode: string, clientId: string, grant (): void, steal (): void }

const programs = new Map<string, Function>()

function programOf (entry: string, globals: string[]): Function {
  const compile = () => buildSync({ entryPoints: [entry], bundle: true, write: false, platform: 'node', packages: 'external', logLevel: 'error' })
  // eslint-disable-next-line no-new-func
  if (!programs.has(entry)) programs.set(entry, new Function('module', 'require', 'globalThis', ...globals, compile().outputFiles[0]!.text))
  return programs.get(entry)!
}

export class FakeSite {
  static #count = 0
  readonly location = `site ${FakeSite.#count++}`
  readonly channels = new Set<{ name: string, receive (data: unknown): void }>()
  readonly intervals = new Set<() => void>()
  readonly held = new Set<LockEntry>()
  readonly pending = new Set<LockEntry>()

  /** Lets a second pass for the pages' intervals every 30 turns, until the promise settles. */
  async until<Result> (promise: Promise<Result>): Promise<Result> {
    let isSettled = false
    promise.then(() => { isSettled = true }, () => { isSettled = true })
    for (let turn = 1; ; turn++) {
      await nextTurn()
      if (isSettled) return await promise
      if (turn % 30 === 0) for (const tick of this.intervals) tick()
    }
  }

  async pass (seconds: number): Promise<void> {
    await this.until((async () => { for (let i = 0; i < 30 * seconds; i++) await nextTurn() })())
  }

  grantLocks (): void {
    for (const request of this.pending) {
      const rivals = [...this.held].filter(({ name }) => name === request.name)
      if (rivals.some(({ mode }) => mode === 'exclusive' || request.mode === 'exclusive')) continue
      this.pending.delete(request)
      this.held.add(request)
      request.grant()
    }
  }
}

export class FakePage {
  readonly exports: any
  readonly globals: Record<string, unknown>
  readonly db: BrowserLevel<string, any>
  readonly document = Object.assign(new EventTarget(), { visibilityState: 'visible' })
  suspension: Suspension | undefined
  /** Is told of each phase of each call of the store. */
  onCall: (phase: Phase, isWrite: boolean) => void = () => {}
  /** The page learns that a lock was stolen only after this. No standard orders that news and the messages of channels. */
  stealDelay: Promise<void> | undefined
  readonly #site: FakeSite
  readonly #id = String(Math.random())
  readonly #tasks: Array<() => void> = []

  /** `overrides` replace the page's globals. One that is undefined is absent. */
  constructor (site: FakeSite, entry = 'lib/add-ons/live/client/index.ts', overrides: object = {}) {
    this.#site = site
    const globals = this.globals = {
      document: this.document,
      isSecureContext: true,
      addEventListener: this.document.addEventListener.bind(this.document),
      navigator: { locks: this.#locks() },
      BroadcastChannel: this.#channel(),
      setTimeout: (fn: Function, ms: number, ...args: unknown[]) => setTimeout(() => { this.#task(() => fn(...args)) }, ms),
      clearTimeout,
      setInterval: (fn: () => void) => {
        const tick = () => { if (!this.suspension) fn() }
        site.intervals.add(tick)
        return tick
      },
      clearInterval: (tick: () => void) => site.intervals.delete(tick),
      ...overrides
    }
    const own = new Proxy(globals, {
      get: (own, name) => Reflect.get(name in own ? own : globalThis, name),
      has: (own, name) => Reflect.get(own, name) !== undefined
    })
    const module = { exports: {} }
    programOf(entry, Object.keys(globals))(module, createRequire(resolve('package.json')), own, ...Object.values(globals))
    this.exports = module.exports
    this.db = this.#store()
  }

  suspend (suspension: Suspension): void {
    this.suspension = suspension
    if (suspension === 'cached') this.document.dispatchEvent(Object.assign(new Event('pagehide'), { persisted: true }))
  }

  setVisibility (state: 'visible' | 'hidden'): void {
    this.document.visibilityState = state
    this.document.dispatchEvent(new Event('visibilitychange'))
  }

  resume (): void {
    const { suspension } = this
    this.suspension = undefined
    if (suspension === 'cached') this.document.dispatchEvent(new Event('pageshow'))
    for (const task of this.#tasks.splice(0)) setImmediate(() => { this.#task(task) })
  }

  /** Settles like the promise, but only while the page runs. */
  gate<Result> (promise: Promise<Result>): Promise<Result> {
    return promise.finally(() => new Promise<void>(resolve => { this.#task(resolve) }))
  }

  #task (fn: () => void): void {
    if (this.suspension) this.#tasks.push(fn)
    else fn()
  }

  #store (): BrowserLevel<string, any> {
    const db: any = new BrowserLevel(this.#site.location, { valueEncoding: 'json' })
    const watch = (object: any, name: string, isWrite: boolean) => {
      const method = object[name].bind(object)
      object[name] = async (...args: unknown[]) => {
        const { suspension } = this
        if (isWrite) this.onCall('before', true)
        if (this.suspension !== suspension) await this.gate(Promise.resolve())
        const calling = method(...args)
        queueMicrotask(() => { this.onCall('during', isWrite) })
        return await this.gate(calling.finally(() => { this.onCall('after', isWrite) }))
      }
      return object
    }
    for (const name of ['_get', '_getMany', '_has', '_hasMany']) watch(db, name, false)
    for (const name of ['_put', '_del', '_batch', '_clear']) watch(db, name, true)
    const iterate = db._iterator.bind(db)
    db._iterator = (options: object) => watch(iterate(options), '_nextv', false)
    return db
  }

  #locks (): object {
    const site = this.#site
    const later = (fn: () => void) => { setImmediate(() => { this.#task(fn) }) }
    return {
      query: () => this.gate(nextTurn().then(() => ({ held: [...site.held], pending: [...site.pending] }))),
      request: (name: string, { mode = 'exclusive', signal, steal }: LockOptions, fn: () => unknown) => new Promise((resolve, reject) => {
        const release = () => {
          site.held.delete(entry)
          site.grantLocks()
        }
        const entry: LockEntry = {
          name,
          mode,
          clientId: this.#id,
          grant: () => { later(() => { Promise.resolve(fn()).finally(release).then(resolve, reject) }) },
          steal: () => {
            later(async () => {
              if (this.stealDelay) await this.stealDelay
              reject(new DOMException('Stolen', 'AbortError'))
            })
          }
        }
        signal?.addEventListener('abort', () => {
          // A browser grants no lock to a request that is aborted before its callback has run.
          site.pending.delete(entry)
          reject(signal.reason)
          release()
        })
        if (steal) {
          for (const holder of site.held) if (holder.name === name && site.held.delete(holder)) holder.steal()
          site.held.add(entry)
          entry.grant()
        } else site.pending.add(entry)
        site.grantLocks()
      })
    }
  }

  #channel (): Function {
    const { channels } = this.#site
    const deliver = (fn: () => void) => { if (this.suspension !== 'cached') setImmediate(() => { this.#task(fn) }) }
    return class {
      readonly name: string
      onmessage: ((event: { data: unknown }) => void) | undefined
      constructor (name: string) {
        this.name = name
        channels.add(this)
      }

      receive (data: unknown) { deliver(() => { if (channels.has(this)) this.onmessage?.({ data }) }) }
      postMessage (data: unknown) { for (const other of channels) if (other !== this && other.name === this.name) other.receive(structuredClone(data)) }
      close () { channels.delete(this) }
    }
  }
}
