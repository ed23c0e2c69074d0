import type { Count, HitCounters } from './counters.ts'

type Callback = (error: Error | null, result?: { current: number, ttl: number }) => void

/** The store of one limiter, as `@fastify/rate-limit` calls it. */
export interface FastifyStore {
  incr (key: string, callback: Callback, timeWindow: number, max: number): void
  read (key: string, callback: Callback, timeWindow?: number): void
  decr (key: string, callback: Callback, timeWindow?: number): void
  child (options: object): FastifyStore
}

export type FastifyStoreClass = new (options: object) => FastifyStore

/** The options of a limiter that concern its store. */
interface Limiter {
  readonly continueExceeding?: boolean
  readonly exponentialBackoff?: boolean
  readonly timeWindow?: unknown
  readonly max?: unknown
  readonly routeInfo?: { readonly method?: string | string[], readonly url?: string }
}

/** The plugin constructs its store itself, so it takes a class. */
export function fastifyStoreOf (counters: HitCounters): FastifyStoreClass {
  return class Store implements FastifyStore {
    readonly #limiter: Limiter
    readonly #prefix: string
    /** How many children have each label. */
    readonly #labels = new Map<string, number>()

    constructor (limiter: Limiter, prefix = '[]') {
      this.#limiter = limiter
      this.#prefix = prefix
    }

    incr (key: string, callback: Callback, third: number, fourth: number): void {
      const { windowMs, max } = limitOf(this.#limiter, third, fourth)
      const { continueExceeding, exponentialBackoff } = this.#limiter
      const restartMs = (hits: number): number | undefined => {
        if (hits <= max) return undefined
        if (continueExceeding === true) return windowMs
        if (exponentialBackoff === true) return Math.min(windowMs * 2 ** (hits - max - 1), Number.MAX_SAFE_INTEGER)
        return undefined
      }
      answer(counters.increment(this.#prefix + String(key), { windowMs, restartMs }), callback)
    }

    read (key: string, callback: Callback, timeWindow?: number): void {
      answer(counters.get(this.#prefix + String(key), timeWindow), callback)
    }

    decr (key: string, callback: Callback, timeWindow?: number): void {
      answer(counters.decrement(this.#prefix + String(key), timeWindow), callback)
    }

    /**
     * Each limiter has counts of its own, under a prefix that is the same on all nodes: its route, or for one without a
     * route its window, and how many such limiters were made before it.
     */
    child (limiter: Limiter): FastifyStore {
      const { routeInfo: { method, url } = {}, timeWindow } = limiter
      const label = url === undefined ? String(typeof timeWindow === 'number' ? timeWindow : '') : `${method} ${url}`
      const earlier = this.#labels.get(label) ?? 0
      this.#labels.set(label, earlier + 1)
      return new Store(limiter, JSON.stringify([label, earlier]))
    }
  }
}

/**
 * The last arguments of `incr()` are `timeWindow, max` from version 10 of the plugin on, and `max, ban` in version 9,
 * whose window is always the limiter's number. So a third argument that differs from that number is `max`. So is one
 * that is followed by -1, which means no ban.
 */
function limitOf ({ timeWindow, max }: Limiter, third: number, fourth: number): { windowMs: number, max: number } {
  if (typeof timeWindow !== 'number') return { windowMs: third, max: fourth }
  if (third !== timeWindow || fourth === -1) return { windowMs: timeWindow, max: third }
  return { windowMs: timeWindow, max: typeof max === 'number' ? max : fourth }
}

function answer (counting: Promise<Count | undefined>, callback: Callback): void {
  counting.then(count => { callback(null, { current: count?.hits ?? 0, ttl: count?.leftMs ?? 0 }) }, callback)
}
