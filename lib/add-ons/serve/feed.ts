import { compareBytes } from '../../base/bytes.ts'
import type { Environment } from '../../base/env.ts'
import { LazyList } from '../../base/lazy-list.ts'
import { nextTurnOf } from '../../base/wait.ts'
import type { Change, LazilyChanged, Piece } from '../../replicator/feeds/changes.ts'
import type { Pacer } from '../../replicator/feeds/follow.ts'
import { isReserved } from '../../store/keys.ts'
import { ByteWriter, WireError } from '../../wire/bytes.ts'
import type { ArgsOf, FeedItem } from '../../wire/client-messages.ts'
import { feedChange } from '../../wire/client-messages.ts'
import { EncodedList } from '../../wire/codec.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { PIECE_BYTES } from './cursor.ts'
import type { HeldResource } from './handles.ts'
import { lostError } from './handles.ts'
import type { Host } from './host.ts'
import { asBytes } from './host.ts'
import type { ReadAccount } from './read-budget.ts'
import type { Rights } from './rights.ts'
import type { SizeEstimator } from './value-sizes.ts'

type Item = LazilyChanged<Uint8Array, Uint8Array> | Piece<Uint8Array, Uint8Array>

/** An answer includes everything from one log read, up to this size. */
const ANSWER_BYTES = 4 * 2 ** 20
/** Decoded, small entries and operations take about this multiple of their encoded size. */
const EXPANSION = 32
/** How many changes of a large write are encoded per event loop turn. */
const TURN_CHANGES = 4096
const NO_VALUE = new Uint8Array(0)

/** The node's side of a client's `changes()`. It reads only during a pull, and within the client's read budget. */
export class Feed implements HeldResource, Pacer {
  isBusy = false
  buffered = 0
  /** The estimated memory of items read but not yet sent. */
  heldBytes = 0
  readonly #env: Environment
  readonly #rights: Rights
  readonly #account: ReadAccount
  readonly #sizes: SizeEstimator
  readonly #range: KeyRange
  readonly #hasValues: boolean
  readonly #items: AsyncIterator<Item>
  /** The bytes that this pull has reserved. */
  #reserved: number | null = null
  /** Whether a snapshot piece has been read, and is queued behind earlier writes. */
  #hasPiece = false
  /** An error deferred to the next pull, because items preceded it. */
  #failure: { readonly error: unknown } | null = null
  #isClosed = false

  constructor (
    host: Host, rights: Rights, account: ReadAccount, sizes: SizeEstimator, args: ArgsOf<'follow'>, hasValues: boolean
  ) {
    const { range, since, live } = args
    this.#env = host.kernel.env
    this.#rights = rights
    this.#account = account
    this.#sizes = sizes
    this.#hasValues = hasValues
    // A non-empty range in the reserved key space can only be a lock's.
    const isHidden = isReserved(range.gte) && compareBytes(range.gte, range.lt) < 0
    const [from, to] = isHidden ? rights.lockRange(range) : rights.feedRange(range)
    // Copy the bounds, because views would retain the request's whole frame.
    const [gte, lt] = this.#range = [new Uint8Array(from), new Uint8Array(to)]
    const raw = { pacer: this, givesViews: true, isLazy: true } as const
    this.#items = isHidden
      ? host.serving.feeds().follow<Uint8Array, Uint8Array>(asBytes, { ...raw, range: this.#range })
      : host.serving.feeds().follow<Uint8Array, Uint8Array>({ ...asBytes, gte, lt, since, live }, raw)
  }

  /** Waits for the next items; none if the feed has ended. */
  async pull (): Promise<FeedItem[]> {
    if (this.isBusy) throw new WireError('a feed is pulled twice at a time')
    if (this.#failure !== null) throw this.#failure.error
    this.isBusy = true
    const items: FeedItem[] = []
    try {
      for (let bytes = 0; items.length === 0 || this.#hasMore(bytes);) {
        const next = await this.#items.next()
        if (next.done === true) break
        if (next.value.entries !== undefined) this.#onPiece(next.value.entries)
        const { changes } = next.value
        const item = this.#toClient(next.value, changes instanceof LazyList ? await this.#encode(changes) : null)
        items.push(item)
        bytes += item.position.length
        if (item.changes instanceof EncodedList) bytes += item.changes.bytes.length
        else for (const { key, value } of item.changes) bytes += key.length + (value?.length ?? 0)
      }
    } catch (error) {
      if (items.length === 0) throw error
      this.#failure = { error }
    } finally {
      this.heldBytes = this.buffered > 0 || this.#hasPiece ? this.#reserved ?? this.heldBytes : 0
      this.#release()
      this.isBusy = false
    }
    // The client must not mistake a closed handle for the feed's end.
    if (this.#isClosed) throw lostError()
    return items
  }

  async beforeRead (logBytes?: () => number): Promise<void> {
    // Keep the reservation while a piece is queued. Any other read starts with nothing buffered.
    if (!this.#hasPiece) this.#release()
    this.#reserved ??= await this.#account.reserve(() =>
      logBytes === undefined ? EXPANSION * PIECE_BYTES + this.#sizes.ofAny : EXPANSION * logBytes())
    if (this.#isClosed) throw lostError()
    if (logBytes === undefined) this.#hasPiece = true
  }

  onWait (): void {
    this.#hasPiece = false
    this.#release()
  }

  async close (): Promise<void> {
    this.#isClosed = true
    await this.#items.return?.()
  }

  #onPiece (entries: Piece<Uint8Array, Uint8Array>['entries']): void {
    this.#hasPiece = false
    this.#sizes.onRead(entries.map(([key]) => key), entries.map(([, value]) => value))
  }

  #hasMore (bytes: number): boolean {
    return this.buffered > 0 ? bytes < ANSWER_BYTES : this.#hasPiece && bytes < PIECE_BYTES
  }

  #release (): void {
    if (this.#reserved !== null) this.#account.release(this.#reserved)
    this.#reserved = null
  }

  /** Yields between slices, because a client leaves a node that misses pings, and would pull the same write again. */
  async #encode (changes: LazyList<Change<Uint8Array, Uint8Array>>): Promise<EncodedList> {
    const writer = new ByteWriter()
    for (let i = 0; i < changes.length; i++) {
      if (i % TURN_CHANGES === 0) await nextTurnOf(this.#env)
      if (this.#isClosed) throw lostError()
      feedChange.write(writer, this.#toClientChange(changes.at(i)))
    }
    return new EncodedList(changes.length, writer.finish())
  }

  #toClient (item: Item, encoded: EncodedList | null): FeedItem {
    const rights = this.#rights
    const { position, time, number, line } = item
    const changes: LazilyChanged<Uint8Array, Uint8Array>['changes'] =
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
      changes: encoded as FeedItem['changes'] | null ?? changes.map(change => this.#toClientChange(change))
    }
  }

  #toClientChange (change: Change<Uint8Array, Uint8Array>): FeedItem['changes'][number] {
    return {
      key: this.#rights.toClient(change.key),
      value: this.#hasValues ? change.value : change.value && NO_VALUE,
      ttlMs: change.type === 'put' ? change.ttlMs : undefined,
      ephemeral: change.type === 'put' && change.ephemeral === true,
      site: change.site
    }
  }
}
