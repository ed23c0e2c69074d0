import type { AnyLevel } from '../../base/any-level.ts'
import { OwnProperties } from '../../database/own-properties.ts'
import { withOutcome } from './errors.ts'

type Method = (...args: unknown[]) => unknown

/**
 * The schema version that all members can read, as reported by the nodes. Values are encoded when a write is called, so
 * `versioned()` defers writes until the first connection: guessing too low would drop new fields. Later writes,
 * transactions and `close()` queue behind them.
 */
export class ClientSchema {
  readonly #db: AnyLevel
  readonly #reported: () => number | undefined
  readonly #connect: () => Promise<void>
  /** Each deferred write's start function and promise, in call order. */
  readonly #deferred = new Map<() => void, Promise<unknown>>()
  /** 0 until a node has admitted this client. */
  #known = 0
  #isDeferring = false

  /** `reported` returns the last connection's schema. */
  constructor (db: AnyLevel, reported: () => number | undefined, connect: () => Promise<void>) {
    this.#db = db
    this.#reported = reported
    this.#connect = connect
  }

  /** Never decreases, even if the next node lags. */
  get value (): number { return (this.#known = Math.max(this.#known, this.#reported() ?? 0)) }

  /**
   * Makes `put()`, `del()`, `batch(array)` and `clear()` wait until a node reports the schema, on the client and on
   * sublevels made from now on.
   */
  deferWrites (): void {
    if (this.#isDeferring || this.value > 0) return
    this.#isDeferring = true
    this.#wrap(this.#db)
  }

  /** The cluster refuses an outdated node, but not a client, which would read a newer value as garbled text. */
  refuseAsText (version: number): void {
    if (version < 2 || version > this.value) return
    const message = `This value has version ${version} of the cluster's schema, and is no text: ` +
      "upgrade this program, and read it with versioned() of 'quorum-level/schema'"
    throw Object.assign(new Error(message), { code: 'LEVEL_DECODE_ERROR' })
  }

  /** Whether writes are still deferred, so that a later one must be, too. First starts them if the schema is known. */
  holdsWrites (): boolean {
    if (this.#deferred.size > 0 && this.value > 0) this.#flush()
    return this.#deferred.size > 0
  }

  /** Null, or resolves when the writes that wait for the schema have settled. */
  settled (): Promise<unknown> | null {
    return this.holdsWrites() ? Promise.allSettled(this.#deferred.values()) : null
  }

  /** Each deferred write has its own timeout. The first to get a connection starts them all. */
  defer<Result> (write: () => Promise<Result>): Promise<Result> {
    let start!: () => void
    const written = new Promise<Result>((resolve, reject) => {
      start = () => { resolve(write()) }
      this.#connect().then(() => { this.#flush() }, (error: unknown) => {
        if (this.#deferred.delete(start)) reject(withOutcome(error, 'aborted'))
      })
    })
    this.#deferred.set(start, written)
    return written
  }

  readonly #wrap = (level: AnyLevel): void => {
    if (this.value > 0) return
    const properties = new OwnProperties(level)
    for (const name of ['put', 'del', 'batch', 'clear']) {
      const original = properties.original(name) as () => Method
      properties.wrap(name, (...args) => {
        const isChained = name === 'batch' && args.length === 0
        const isOpen = this.#db.status === 'open' || this.#db.status === 'opening'
        if (this.value === 0 && !isChained && isOpen) return this.defer(async () => original().apply(level, args))
        if (this.value > 0) {
          this.#flush()
          properties.restore()
        }
        return original().apply(level, args)
      })
    }
    const original = properties.original('close') as () => Method
    properties.wrap('close', (...args) => {
      const close = (): unknown => original().apply(level, args)
      return this.settled()?.then(close) ?? close()
    })
    level.hooks.newsub.add(this.#wrap)
  }

  #flush (): void {
    const starts = [...this.#deferred.keys()]
    this.#deferred.clear()
    for (const start of starts) start()
  }
}
