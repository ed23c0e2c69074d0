import { nextTurnOf } from '../../base/wait.ts'
import type { Change, Changed, Piece } from '../../replicator/feeds/changes.ts'
import { isReserved } from '../../store/keys.ts'
import { compareBytes, WireError } from '../../wire/bytes.ts'
import type { ArgsOf, FeedItem } from '../../wire/client-messages.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { PIECE_BYTES } from './cursor.ts'
import type { Handle } from './handles.ts'
import type { Host } from './host.ts'
import { asBytes } from './host.ts'
import type { Rights } from './rights.ts'

type Item = Changed<Uint8Array, Uint8Array> | Piece<Uint8Array, Uint8Array>

const ITEMS_MAX = 1024

/** The node's side of a client's `changes()`. It reads at most one item ahead of what the client has pulled. */
export class Feed implements Handle {
  isBusy = false
  readonly #host: Host
  readonly #rights: Rights
  readonly #range: KeyRange
  readonly #items: AsyncIterator<Item>
  #ahead: Promise<IteratorResult<Item>> | null = null

  constructor (host: Host, rights: Rights, { range, since, live }: ArgsOf<'follow'>) {
    this.#host = host
    this.#rights = rights
    // A range that begins in the reserved space and reaches further can only be that of a lock.
    const isHidden = isReserved(range.gte) && compareBytes(range.gte, range.lt) < 0
    const [gte, lt] = this.#range = isHidden ? rights.lockRange(range) : rights.feedRange(range)
    const items = isHidden
      ? host.kernel.follow(this.#range)
      : host.replicator.changes<Uint8Array, Uint8Array>({ ...asBytes, gte, lt, since, live })
    this.#items = items[Symbol.asyncIterator]()
  }

  /** Resolves when `take()` has something to give. */
  async wait (): Promise<void> {
    if (this.isBusy) throw new WireError('a feed is pulled twice at a time')
    this.isBusy = true
    await (this.#ahead ??= this.#items.next())
  }

  /** The items that are at hand; none if the feed has ended. */
  async take (): Promise<FeedItem[]> {
    const items: FeedItem[] = []
    const turn = nextTurnOf(this.#host.kernel.env)
    for (let bytes = 0; items.length < ITEMS_MAX && bytes < PIECE_BYTES;) {
      // An error stays in `#ahead`, and so follows the items that came before it.
      const next = await Promise.race([this.#ahead ??= this.#items.next(), turn]).catch(() => undefined)
      if (next === undefined || next.done === true) break
      this.#ahead = null
      const item = this.#toClient(next.value)
      items.push(item)
      for (const { key, value } of item.changes) bytes += key.length + (value?.length ?? 0)
    }
    this.isBusy = false
    return items
  }

  async close (): Promise<void> { await this.#items.return?.() }

  #toClient (item: Item): FeedItem {
    const rights = this.#rights
    const { position, time, number, line } = item
    const changes: Array<Change<Uint8Array, Uint8Array>> =
      item.changes ?? item.entries.map(([key, value, lasts]) => ({ type: 'put', key, value, ...lasts }))
    const { gte = this.#range[0], lt = this.#range[1] } = item.range ?? {}
    const next = compareBytes(lt, this.#range[1]) === 0 ? undefined : rights.toClient(lt)
    return {
      position,
      time,
      number,
      line,
      idempotencyKey: item.changes === undefined ? '' : rights.idempotencyKeyToClient(item.idempotencyKey ?? ''),
      piece: item.range && { from: rights.toClient(gte), next },
      changes: changes.map(change => ({
        key: rights.toClient(change.key),
        value: change.value,
        ttlMs: change.type === 'put' ? change.ttlMs : undefined,
        ephemeral: change.type === 'put' && change.ephemeral === true,
        site: change.site
      }))
    }
  }
}
