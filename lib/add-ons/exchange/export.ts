/** Reads a delta from one snapshot, whose head must satisfy `isConsistent()`. */
import { compareBytes, successorOf } from '../../base/bytes.ts'
import { assert } from '../../base/errors.ts'
import type { OutgoingDelta } from './delta-transport.ts'
import type { StepDraft } from './draft.ts'
import { findValue, required } from './draft.ts'
import type { Header, Item, Remainder } from './model/delta.ts'
import { encodePiece, isFull, itemBytes, PIECE_BYTES } from './model/delta.ts'
import type { Head } from './model/head.ts'
import { isConsistent } from './model/head.ts'
import { decodeRow, decodeValue } from './model/records.ts'
import type { Row } from './model/row.ts'
import { dotLookup, isLive, writeOf } from './model/row.ts'
import type { Vector } from './model/vector.ts'
import { covers, hasDot, sameDot } from './model/vector.ts'
import type { RawSnapshot } from '../../replicator/kernel/raw-snapshot.ts'
import type { Scope } from './scope.ts'

type Encoded = Awaited<ReturnType<OutgoingDelta['piece']>>

/** The start of a piece: a record, and how many of its items to skip. */
interface Cursor {
  readonly record: Uint8Array
  readonly skip: number
}

/** An item whose value may be unread. `index` selects its version in the row; null if none is new. */
interface PlannedItem extends Cursor {
  readonly key: Uint8Array
  readonly row: Row
  readonly index: number | null
  value: Uint8Array | null
}

const LATEST_KEYS = 256
const NOTHING = new Uint8Array(0)

export class DeltaReader implements OutgoingDelta {
  readonly header: Header
  readonly #snapshot: RawSnapshot
  readonly #scope: Scope
  readonly #offset: number
  readonly #rest: Remainder['rest']
  /** Only versions that this vector covers are sent. */
  readonly #until: Vector
  /** The sorted ids of writers with versions to send; null to scan all rows instead. */
  readonly #writers: string[] | null
  readonly #starts: Cursor[]
  /** The number of rows per read, which shrinks when values are large. */
  #rows: number

  /** Takes ownership of `snapshot`. `offset` is `Head.offset`. `rest` is given to continue an interrupted delta. */
  constructor (snapshot: RawSnapshot, scope: Scope, header: Header, offset: number, rest: Remainder['rest'] = null) {
    const { since } = header
    const vector = this.#until = rest?.until ?? header.vector
    this.#rest = rest
    this.header = header
    this.#snapshot = snapshot
    this.#scope = scope
    this.#offset = offset
    this.#rows = scope.batchKeys + 1
    this.#writers = isFull(header) || since.size === 0
      ? null
      : [...vector].filter(([writer, counter]) => counter > (since.get(writer) ?? 0)).map(([writer]) => writer).sort()
    const [writer] = this.#writers ?? []
    const last = rest?.sent.at(-1)
    const record = writer === undefined
      ? scope.keys.row(rest?.key ?? scope.range[0])
      : last === undefined ? this.#firstOf(writer) : successorOf(scope.keys.value(last))
    this.#starts = [{ record, skip: 0 }]
  }

  async piece (number: number): Promise<Encoded> {
    const start = this.#starts[number]
    assert(start !== undefined, 'pieces are asked for in order')
    const { planned, next } = await this.#plan(start)
    if (next !== null) this.#starts[number + 1] = next
    this.#rows = Math.min(this.#scope.batchKeys, 2 * planned.length) + 1
    const isLast = next === null
    return { bytes: encodePiece({ id: this.header.id, number, isLast, items: await this.#itemsOf(planned) }), isLast }
  }

  close (): Promise<void> { return this.#snapshot.close() }

  /** Selects one piece's items. `next` is null for the last piece. */
  async #plan (start: Cursor): Promise<{ planned: PlannedItem[], next: Cursor | null }> {
    const planned: PlannedItem[] = []
    let bytes = 0
    for await (const batch of this.#writers === null ? this.#byKey(start) : this.#byDot(start, this.#writers)) {
      for (const item of batch) {
        bytes += bytesOf(item)
        if (planned.length > 0 && (planned.length === this.#scope.batchKeys || bytes > PIECE_BYTES)) {
          return { planned, next: { record: new Uint8Array(item.record), skip: item.skip } }
        }
        planned.push(item)
      }
    }
    return { planned, next: null }
  }

  async * #byKey ({ record: from, skip }: Cursor): AsyncGenerator<PlannedItem[]> {
    const { keys, range } = this.#scope
    const isListing = isFull(this.header)
    for (;;) {
      const { entries, isEnd } = await this.#snapshot.entries([from, keys.row(range[1])], this.#rows)
      const batch: PlannedItem[] = []
      for (const [record, bytes] of entries) {
        const [key, row] = [keys.keyOfRow(record), decodeRow(bytes)]
        const indexes: Array<number | null> = []
        const isSent = this.#rest !== null && compareBytes(key, this.#rest.key) === 0
          ? dotLookup(this.#rest.sent)
          : null
        row.versions.forEach((version, i) => {
          if (!hasDot(this.header.since, version) && hasDot(this.#until, version) && !isSent?.(version)) indexes.push(i)
        })
        if (isListing && indexes.length === 0 && row.versions.length > 0) indexes.push(null)
        for (; skip < indexes.length; skip++) {
          batch.push({ record, skip, key, row, index: indexes[skip] as number | null, value: null })
        }
        skip = 0
      }
      yield batch
      if (isEnd) return
      from = successorOf(entries.at(-1)?.[0] as Uint8Array)
    }
  }

  async * #byDot ({ record: start }: Cursor, writers: readonly string[]): AsyncGenerator<PlannedItem[]> {
    const { keys } = this.#scope
    const first = keys.dotOfValue(start).writer
    for (const writer of writers.filter(writer => writer >= first)) {
      const end = keys.value({ writer, counter: (this.#until.get(writer) as number) + 1 })
      for (let from = writer === first ? start : this.#firstOf(writer); ;) {
        const { entries, isEnd } = await this.#snapshot.entries([from, end], this.#scope.batchKeys + 1)
        const values = entries.map(([, bytes]) => decodeValue(bytes))
        const rows = await this.#snapshot.getMany(values.map(({ key }) => keys.row(key)))
        yield values.map(({ key, value }, i) => {
          const [record, row] = [entries[i]?.[0] as Uint8Array, decodeRow(required(rows[i]))]
          const dot = { writer, counter: keys.counterOfValue(record) }
          const index = row.versions.findIndex(version => sameDot(version, dot))
          if (index === -1) required(undefined)
          return { record, skip: 0, key, row, index, value }
        })
        if (isEnd) break
        from = successorOf(entries.at(-1)?.[0] as Uint8Array)
      }
    }
  }

  #firstOf (writer: string): Uint8Array {
    return this.#scope.keys.value({ writer, counter: (this.header.since.get(writer) ?? 0) + 1 })
  }

  async #itemsOf (planned: readonly PlannedItem[]): Promise<Item[]> {
    const { keys, leaseMs } = this.#scope
    const missing = planned.flatMap(item => {
      const version = item.index === null || item.value !== null ? undefined : item.row.versions[item.index]
      return version !== undefined && isLive(version) ? [{ item, record: keys.value(version) }] : []
    })
    const records = await this.#snapshot.getMany(missing.map(({ record }) => record))
    missing.forEach(({ item }, i) => { item.value = decodeValue(required(records[i])).value })
    const now = this.#snapshot.age + this.#offset
    return planned.map(({ key, row, index, value }) =>
      ({ key, dots: row.versions, write: index === null ? null : writeOf(row, index, value ?? NOTHING, now, leaseMs) }))
  }
}

/** Returns an upper bound on `itemBytes()`. */
function bytesOf ({ key, row: { versions }, index }: PlannedItem): number {
  const version = index === null ? undefined : versions[index]
  return key.length + 12 * versions.length + (version?.bytes ?? 0) + (version?.site.length ?? 0) + 24
}

/** Buffers all pieces, for a store without snapshots. */
export async function readIntoMemory (source: OutgoingDelta): Promise<OutgoingDelta> {
  const pieces: Encoded[] = []
  while (pieces.at(-1)?.isLast !== true) pieces.push(await source.piece(pieces.length))
  return inMemory(source.header, pieces)
}

/** The last step's changes, kept if small, so that fresh writes are sent without reading the store. */
export interface LatestStep {
  readonly before: Vector
  readonly draft: StepDraft
}

export function latestOf (before: Head, draft: StepDraft): LatestStep | null {
  const isSmall = draft.slots.size <= LATEST_KEYS && draft.hasRoom(0, PIECE_BYTES)
  return isSmall && isConsistent(before) && isConsistent(draft.head) ? { before: before.vector, draft } : null
}

/** Builds a one-piece delta from the last step; null if the receiver needs more. */
export function exportLatest ({ before, draft }: LatestStep, header: Header): OutgoingDelta | null {
  if (isFull(header) || !covers(header.since, before)) return null
  const now = draft.snapshot.age + draft.head.offset
  const items: Item[] = []
  for (const slot of draft.slots.values()) {
    const { key, row } = slot
    row.versions.forEach((version, index) => {
      if (hasDot(header.since, version)) return
      const value = isLive(version) ? required(findValue(slot, version)) : NOTHING
      items.push({ key, dots: row.versions, write: writeOf(row, index, value, now, draft.scope.leaseMs) })
    })
  }
  if (items.length > draft.scope.batchKeys || items.reduce((sum, item) => sum + itemBytes(item), 0) > PIECE_BYTES) {
    return null
  }
  return inMemory(header, [{ bytes: encodePiece({ id: header.id, number: 0, isLast: true, items }), isLast: true }])
}

function inMemory (header: Header, pieces: Encoded[]): OutgoingDelta {
  return {
    header,
    piece: async number => {
      const piece = pieces[number]
      assert(piece !== undefined, 'pieces are asked for in order, before the delta is closed')
      return piece
    },
    close: async () => { pieces.length = 0 }
  }
}
