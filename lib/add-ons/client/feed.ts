import { asyncDispose } from '../../base/async-dispose.ts'
import { abortError } from '../../base/abort-error.ts'
import { codes } from '../../base/errors.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { abortable, onAbort } from '../../base/wait.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import type { Decoder } from '../../database/decoder.ts'
import { decodedAt } from '../../database/decoder.ts'
import type { Change, Changed, Lasts, Piece } from '../../replicator/feeds/changes.ts'
import type { FeedItem } from '../../wire/client-messages.ts'
import type { Connection } from './connection.ts'
import { clientClosedError } from './errors.ts'
import type { Session } from './session.ts'

export interface FeedOptions<K, V> {
  /** Called at the first `next()`, which rejects with what it throws. */
  readonly begin: () => Promise<{ session: Session, decoder: Decoder<K, V>, range: KeyRange }>
  readonly since?: string | undefined
  readonly live: boolean
  readonly isKeysOnly?: boolean
  readonly signal: AbortSignal | undefined
}

/** A client's `changes()`. It pulls one batch at a time, which bounds its memory, and reopens after a node failure. */
export function follow<K, V> (
  options: FeedOptions<K, V>
): AsyncIterableIterator<Changed<K, V> | Piece<K, V>> & AsyncDisposable {
  const stop = new AbortController()
  const items = pull(options, stop)
  const end = async (): Promise<IteratorResult<never, undefined>> => {
    unlisten?.()
    // A waiting generator would handle `return()` only after its next item.
    stop.abort(null)
    await items.return()
    return { done: true, value: undefined }
  }
  const { signal } = options
  const unlisten: (() => void) | undefined =
    signal?.aborted === false ? onAbort(signal, () => { void end() }) : undefined
  return {
    [Symbol.asyncIterator] () { return this },
    async next () {
      const next = signal?.aborted === true
        ? undefined
        : await items.next().catch(async (error: unknown) => {
          await end()
          throw error
        })
      if (signal?.aborted === true) throw abortError('The iteration was aborted by its signal', signal.reason)
      return next === undefined || next.done === true ? await end() : next
    },
    return: end,
    async [asyncDispose] () { await end() }
  }
}

async function * pull<K, V> (
  { begin, since, live, isKeysOnly = false }: FeedOptions<K, V>, stop: AbortController
): AsyncGenerator<Changed<K, V> | Piece<K, V>, void, void> {
  const { session: { connector, closing }, decoder, range: [gte, lt] } = await begin()
  const { signal } = stop
  const unlisten = onAbort(closing, () => { stop.abort() })
  let open: { readonly connection: Connection, readonly handle: number } | null = null

  const nextItems = async (): Promise<readonly FeedItem[]> => {
    for (const deadline = live ? Infinity : connector.deadline(); ;) {
      const connection: Connection = open?.connection ?? await connector.connected(deadline, signal)
      try {
        if (open === null) {
          open = { connection, handle: connection.nextId() }
          const args = { handle: open.handle, range: { gte, lt }, since, live }
          await abortable(connection.call(isKeysOnly ? 'followKeys' : 'follow', args, deadline), signal)
        }
        return await abortable(connection.call('pull', { handle: open.handle }, deadline), signal)
      } catch (error) {
        // The node closes idle feeds. In that case, reopen on the same node.
        if ((error as ReplicatorError).code !== codes.snapshotLost) connector.failOver(connection, error, deadline)
        open = null
      }
    }
  }
  const release = (): void => { open?.connection.release(open.handle) }

  try {
    for (let items = await nextItems(); items.length > 0; items = await nextItems()) {
      for (const item of items) {
        signal.throwIfAborted()
        since = item.position
        yield decodedAt(since, () => toPublic(item, decoder))
      }
    }
  } catch (error) {
    if (!signal.aborted) throw error
    if (signal.reason !== null) throw clientClosedError()
  } finally {
    unlisten()
    release()
  }
}

function toPublic<K, V> (item: FeedItem, decoder: Decoder<K, V>): Changed<K, V> | Piece<K, V> {
  const { position, time, number, line, idempotencyKey, piece } = item
  const placed = { position, time, number, line }
  if (piece === undefined) {
    const changes = item.changes.map((change): Change<K, V> => {
      const [key, site] = [decoder.key(change.key), change.site === undefined ? {} : { site: change.site }]
      return change.value === undefined
        ? { type: 'del', key, ...site }
        : { type: 'put', key, value: decoder.value(change.value, key), ...lastsOf(change), ...site }
    })
    return { ...placed, ...idempotencyKey !== '' && { idempotencyKey }, changes }
  }
  const entries = item.changes.map((change): [K, V, Lasts?] => {
    const key = decoder.key(change.key)
    const entry: [K, V] = [key, decoder.value(change.value ?? new Uint8Array(0), key)]
    const lasts = lastsOf(change)
    return lasts === undefined ? entry : [...entry, lasts]
  })
  return { ...placed, range: decoder.between(piece.from, piece.next ?? null), entries }
}

function lastsOf ({ ttlMs, ephemeral }: FeedItem['changes'][number]): Lasts | undefined {
  return ephemeral ? { ephemeral } : ttlMs === undefined ? undefined : { ttlMs }
}
