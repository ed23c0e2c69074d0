import type { AnyLevel } from '../base/any-level.ts'
import { codes } from '../base/errors.ts'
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

const RETRY_MS = 1000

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
    const prefix = prefixOf(name)
    const id = crypto.randomUUID()
    let key = ''
    await replicator
      .transaction(
        async tx => {
          const [last = ''] = (await tx
            .keys({ db: line, gte: prefix, lt: `${prefix}~`, reverse: true, limit: 1 })
            .all()) as string[]
          const number = Number(last.slice(prefix.length).split('-')[0]) + 1
          key = `${prefix}${String(number).padStart(16, '0')}-${id}`
          // Also valid where the whole database is read as JSON.
          tx.put(key, '0', { db: line, ephemeral: true })
        },
        { signal }
      )
      .catch((error: unknown) => {
        // It may get into the line yet, and keep the others waiting; but what this node writes later comes behind it.
        const isThere = (error as { outcome?: string }).outcome === 'unknown'
        if (isThere) persist(replicator, async () => { await line.del(key) }).catch(() => {})
        throw error
      })
    const place = new Place(replicator, name, line, key, forget)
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
    const end = (): void => { done.abort() }
    signal?.addEventListener('abort', end, { once: true })
    try {
      const gone = this.isGone(this.key, done.signal).then(() => null)
      this.#owning = await Promise.race([this.#replicator.owning(), gone])
      return this.#owning
    } finally {
      end()
      signal?.removeEventListener('abort', end)
    }
  }

  /** Resolves when this entry is not there. */
  async isGone (key: string, signal: AbortSignal): Promise<void> {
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

/**
 * Tries again until it succeeds. Where this node closes, or the cluster does not hear of it for long, its entries go by
 * themselves.
 */
async function persist (replicator: Replicated, action: () => Promise<void>): Promise<void> {
  for (;;) {
    const owning = await replicator.owning()
    try {
      await action()
      return
    } catch (error) {
      const { code } = error as { code?: unknown }
      // A node that leaves its cluster refuses writes like one that closes, and may have to stay.
      if (code === codes.closed && replicator.ownedMs > 0) {
        await new Promise(resolve => { setTimeout(resolve, RETRY_MS) })
        continue
      }
      if (isClosed(error)) return
      // What was refused at once will be so again, until something happens.
      if (code !== codes.timeout && !owning.aborted) await nextEvent(replicator, owning)
    }
  }
}

/** What all locks of a node wait for that cannot be released yet. */
const nextEvents = new WeakMap<Replicated, Promise<void>>()

/** Where nobody writes, only `ready` tells that the cluster is back. */
function nextEvent (replicator: Replicated, owning: AbortSignal): Promise<void> {
  let next = nextEvents.get(replicator)
  if (next === undefined) {
    next = new Promise(resolve => {
      const onEvent = (): void => {
        nextEvents.delete(replicator)
        replicator.off('change', onEvent)
        replicator.off('ready', onEvent)
        owning.removeEventListener('abort', onEvent)
        resolve()
      }
      replicator.on('change', onEvent)
      replicator.on('ready', onEvent)
      owning.addEventListener('abort', onEvent)
    })
    nextEvents.set(replicator, next)
  }
  return next
}

/** Null unless this node owns its keys already: it may never do so again. */
async function ownsNow (replicator: Replicated): Promise<AbortSignal | null> {
  if (replicator.ownedMs === 0) return null
  return await Promise.race([replicator.owning(), new Promise<null>(resolve => { setTimeout(resolve, 0, null) })])
}

/** A program may close the database, and the replicator with it. */
export function isClosed (error: unknown): boolean {
  const { code } = error as { code?: unknown }
  return code === codes.closed || code === 'LEVEL_DATABASE_NOT_OPEN'
}

function lineOf ({ db }: Replicated): OwnSublevel<string> {
  return ownSublevel(db, 'locks', 'utf8')
}

function prefixOf (name: string): string {
  return `${encodeURIComponent(name)}/`
}
