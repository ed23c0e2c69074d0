import type { AnyLevel } from '../base/any-level.ts'
import type { Context } from '../base/context.ts'
import { captureContext } from '../base/context.ts'
import type { Environment } from '../base/env.ts'
import { environmentOf } from '../base/env.ts'
import { codes } from '../base/errors.ts'
import { abortable, backoff, nextTurnOf, onAbort, retry } from '../base/wait.ts'
import { Arrivals } from './arrivals.ts'
import type { OwnSublevel } from './own-sublevel.ts'
import { ownSublevel } from './own-sublevel.ts'

/** The part of a replicator that a lock uses. */
export interface Replicated {
  readonly db: AnyLevel
  readonly ownedMs: number
  ready(): Promise<void>
  owning(): Promise<AbortSignal>
  on(event: 'change' | 'ready', listener: () => void): unknown
  off(event: 'change' | 'ready', listener: () => void): unknown
  task?<Result>(fn: (signal: AbortSignal) => Promise<Result>, options?: { readOnly?: boolean }): Promise<Result>
  stats(): { readonly applied: number, readonly lease: string, readonly members: readonly unknown[] }
  transaction<Result>(fn: (tx: any) => Promise<Result>, options?: { signal?: AbortSignal | undefined }): Promise<Result>
  changes(options: {
    db: AnyLevel
    gte: string
    lte: string
    signal: AbortSignal
  }): AsyncIterable<
    { readonly entries: readonly unknown[] } | { readonly changes: ReadonlyArray<{ readonly type: string }> }
  >
}

/** A place in the line for a lock: an entry that goes with this node. The first place holds the lock. */
export class Place {
  readonly key: string
  readonly #replicator: Replicated
  readonly #line: OwnSublevel<string>
  readonly #name: string
  readonly #forget: () => void
  /** Aborts when the entry may go. Null if that is not known. */
  #owning: AbortSignal | null = null

  /** Adds an entry behind all others. `forget`: this node does not wait here any more. */
  static async take (
    replicator: Replicated,
    name: string,
    signal: AbortSignal | undefined,
    forget: () => void
  ): Promise<Place> {
    const line = lineOf(replicator)
    const entrant = { id: randomId(environmentOf(replicator)), key: '', signal, context: captureContext() }
    const { done, isShared } = await arrivalsOf(replicator, name).join(entrant)
    const entered = done.catch(async (error: { code?: unknown }) => {
      if (!isShared || error.code !== codes.tooLarge) throw error
      await enter(replicator, prefixOf(name), [entrant])
    })
    const takeBack = (): void => { persist(replicator, async () => { await line.del(entrant.key) }).catch(() => {}) }
    await abortable(entered, isShared ? signal : undefined).catch((error: unknown) => {
      entered.then(takeBack, (error: unknown) => {
        // It may get into the line yet, and keep the others waiting; but what this node writes later comes behind it.
        const isThere = (error as { outcome?: string }).outcome === 'unknown'
        if (isThere) takeBack()
      })
      throw error
    })
    const place = new Place(replicator, name, line, entrant.key, forget)
    place.#owning = await ownsNow(replicator)
    return place
  }

  private constructor (
    replicator: Replicated,
    name: string,
    line: OwnSublevel<string>,
    key: string,
    forget: () => void
  ) {
    this.#replicator = replicator
    this.#name = name
    this.#forget = forget
    this.#line = line
    this.key = key
  }

  /** The key of the place before this one; empty: none. Null: this node has lost its place. */
  async before (signal: AbortSignal | undefined): Promise<string | null> {
    return await this.#replicator.transaction(
      async tx => {
        const upToThis = { db: this.#line, gte: prefixOf(this.#name), lte: this.key, reverse: true, limit: 2 }
        const [own, before = ''] = (await tx.keys(upToThis).all()) as string[]
        return own === this.key ? before : null
      },
      { signal }
    )
  }

  /** Resolves with a signal that aborts when this entry may go; with null if it has gone. */
  async own (signal: AbortSignal | undefined): Promise<AbortSignal | null> {
    if (this.#owning?.aborted === false) return this.#owning
    // The node may have lost what it owned, and the entry be about to go: it has to belong to what the node is now.
    const isThere = await this.#replicator.transaction(
      async tx => {
        if (await tx.get(this.key, { db: this.#line }) === undefined) return false
        tx.put(this.key, '0', { db: this.#line, ephemeral: true })
        return true
      },
      { signal }
    )
    if (!isThere) return null
    const done = new AbortController()
    const unlisten = signal && onAbort(signal, () => { done.abort() })
    try {
      const gone = this.isGone(this.key, done.signal).then(() => null)
      this.#owning = await Promise.race([this.#replicator.owning(), gone])
      return this.#owning
    } finally {
      done.abort()
      unlisten?.()
    }
  }

  /** Resolves when this entry is not there. */
  async isGone (key: string, signal = new AbortController().signal): Promise<void> {
    for await (const news of this.#replicator.changes({ db: this.#line, gte: key, lte: key, signal })) {
      if ('entries' in news ? news.entries.length === 0 : news.changes.some(({ type }) => type === 'del')) return
    }
  }

  /**
   * Resolves when the next one can have its turn. If it rejects, the entry is still deleted as soon as that can be
   * done.
   */
  async leave (): Promise<void> {
    this.#forget()
    const leave = async (): Promise<void> => { await this.#line.del(this.key) }
    await leave().catch((error: unknown) => {
      persist(this.#replicator, leave).catch(() => {})
      // It goes with the node.
      if (!isClosed(error)) throw error
    })
  }
}

/** A caller that is to get a place. */
interface Entrant {
  readonly id: string
  /** Set by each run of the transaction. */
  key: string
  readonly signal: AbortSignal | undefined
  /** For the hooks and events of the database. */
  readonly context: Context
}

/** About how much one transaction writes for its entrants. */
const GROUP_BYTES = 16 * 1024

const arrivals = new WeakMap<Replicated, Map<string, Arrivals<Entrant>>>()

function arrivalsOf (replicator: Replicated, name: string): Arrivals<Entrant> {
  const all = arrivals.get(replicator) ?? new Map<string, Arrivals<Entrant>>()
  arrivals.set(replicator, all)
  const prefix = prefixOf(name)
  const known = all.get(name) ?? new Arrivals<Entrant>(
    entrants => (entrants[0] as Entrant).context(() => enter(replicator, prefix, entrants)),
    GROUP_BYTES / (prefix.length + 64),
    () => { all.delete(name) }
  )
  all.set(name, known)
  return known
}

/** Adds their entries behind all others. */
async function enter (replicator: Replicated, prefix: string, entrants: readonly Entrant[]): Promise<void> {
  const line = lineOf(replicator)
  await replicator.transaction(
    async tx => {
      const [last = ''] = (await tx
        .keys({ db: line, gte: prefix, lt: `${prefix}~`, reverse: true, limit: 1 })
        .all()) as string[]
      let number = Number(last.slice(prefix.length).split('-')[0])
      for (const entrant of entrants) {
        entrant.key = `${prefix}${String(++number).padStart(16, '0')}-${entrant.id}`
        // Also valid where the whole database is read as JSON.
        entrant.context(() => tx.put(entrant.key, '0', { db: line, ephemeral: true }))
      }
    },
    // The signal of one must not end the wait of the others.
    { signal: entrants.length === 1 ? entrants[0]?.signal : undefined }
  )
}

/**
 * Retries until it succeeds. Where this node closes or fails, or the cluster does not hear of it for long, its entries
 * are deleted anyway.
 */
async function persist (replicator: Replicated, action: () => Promise<void>): Promise<void> {
  const attempt = async (): Promise<void> => {
    if (await replicator.owning().then(() => true, () => false)) await action()
  }
  await retry(attempt, { when: error => !isClosed(error) || isLeaving(error), pause: pauseOf(replicator) })
}

export function pauseOf (replicator: Replicated): ReturnType<typeof backoff> {
  return backoff(environmentOf(replicator), 20, 1000)
}

/** A node that leaves its cluster refuses calls like one that closes, and may have to stay. */
export function isLeaving (error: unknown): boolean {
  return isClosed(error) && (error as { reason?: unknown }).reason === 'leaving'
}

/** Null unless this node owns its keys already: it may never do so again. */
async function ownsNow (replicator: Replicated): Promise<AbortSignal | null> {
  if (replicator.ownedMs === 0) return null
  return await Promise.race([replicator.owning(), nextTurnOf(environmentOf(replicator)).then(() => null)])
}

/** A program may close the database, and the replicator with it. */
export function isClosed (error: unknown): boolean {
  const { code } = error as { code?: unknown }
  return code === codes.closed || code === 'LEVEL_DATABASE_NOT_OPEN'
}

/** Not `crypto.randomUUID()`: a page that is served by plain HTTP lacks it. */
function randomId (env: Environment): string {
  const hex = Array.from(env.randomBytes(16), byte => byte.toString(16).padStart(2, '0')).join('')
  // By the shape of a UUID, dump() of every version tells a place from a user's key.
  return hex.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

function lineOf ({ db }: Replicated): OwnSublevel<string> {
  return ownSublevel(db, 'locks', 'utf8')
}

function prefixOf (name: string): string {
  return `${encodeURIComponent(name)}/`
}
