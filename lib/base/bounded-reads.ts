/**
 * The reads that the package makes for its own work, such as filters, bulk changes and index builds. Each ends at
 * `READ_BYTES`, however many entries it was asked for. Only a result that the caller has asked for may be larger.
 */
import { codes } from './errors.ts'
import { toText } from './text.ts'

/** A read ends with the entry that reaches this size. A character of text counts as one byte. */
export const READ_BYTES = 4 * 2 ** 20

/** The most entries per `nextv()`. */
export const STEP_ENTRIES = 1000
/** The most keys per `getMany()` on a node, since a value's size is unknown until it is read. */
const [FIRST_STEP_KEYS, STEP_KEYS] = [16, 128]
/** After LEVEL_TOO_LARGE, a client retries with this fraction of the keys. */
const RETRY_SHARE = 1 / 8

/**
 * The options of an iterator for `readEntries()`. A transaction's iterator follows `pieceSize` on every store, and
 * need not read text as bytes to measure it.
 */
export const IN_PIECES = { highWaterMarkBytes: READ_BYTES, pieceSize: READ_BYTES } as const

export const AS_BYTES = { keyEncoding: 'utf8', valueEncoding: 'view' } as const
/** Makes a client reject with LEVEL_TOO_LARGE, instead of splitting the read. */
const IN_ONE_CALL = { ...AS_BYTES, inOneCall: true } as const

export interface Source<Item> {
  /** How many items to ask for while none has shown its size. */
  readonly firstStep: number
  /** Reads the items after the first `start`; none at the end. `count` is the number that would fill the piece. */
  next (count: number, start: number): Promise<Item[]>
  sizeOf (item: Item): number
}

export interface Piece<Item> {
  readonly items: Item[]
  readonly bytes: number
  /** Whether the piece is full before it has its count, so the source may have more. */
  readonly isCut: boolean
  /** The items of the last step that did not fit. */
  readonly surplus: Item[]
}

/**
 * Reads `count` items, or up to the one that reaches `bytesMax`. Some stores do not limit a read's bytes, so each step
 * is sized by the mean so far. Large items after small ones overshoot a mean: a source that knows more reads fewer.
 */
export async function readPiece<Item> (source: Source<Item>, count: number, bytesMax: number): Promise<Piece<Item>> {
  const items: Item[] = []
  let bytes = 0
  while (items.length < count) {
    const start = items.length
    const fitting = start === 0 ? source.firstStep : Math.ceil((bytesMax - bytes) / (1 + bytes / start))
    const step = await source.next(Math.min(fitting, count - start), start)
    if (step.length === 0) break
    for (const item of step) {
      bytes += source.sizeOf(item)
      if (items.push(item) === count || bytes >= bytesMax) {
        return { items, bytes, isCut: items.length < count, surplus: step.slice(items.length - start) }
      }
    }
  }
  return { items, bytes, isCut: false, surplus: [] }
}

export type TextEntry = [key: string, value: string]
export const lengthOfEntry = ([key, value]: TextEntry): number => key.length + value.length

export interface BoundedEntries {
  readonly entries: TextEntry[]
  /** Whether the read stopped at `READ_BYTES`, so the range may have more. */
  readonly isCut: boolean
}

interface TextIterator {
  readonly limit: number
  nextv (size: number): Promise<TextEntry[]>
  close (): Promise<void>
}

/** Like `all()`, for an iterator with the options `IN_PIECES`. */
export async function readEntries (iterator: TextIterator): Promise<BoundedEntries> {
  const next = (count: number): Promise<TextEntry[]> => iterator.nextv(Math.min(count, STEP_ENTRIES))
  const reading = readPiece({ firstStep: STEP_ENTRIES, next, sizeOf: lengthOfEntry }, iterator.limit, READ_BYTES)
  const { items, isCut } = await reading.finally(() => iterator.close())
  return { entries: items, isCut }
}

export type Bytes = Uint8Array | undefined
export type GetMany<Key> = (keys: Key[], options: typeof AS_BYTES) => Promise<Bytes[]>

export const textOf = (value: Bytes): string | undefined => value && toText(value)

/**
 * Reads similar values, such as rows, and begins each read by the last batch's mean. A batch is too large if large
 * values follow small ones, so values arrive as off-heap bytes, and only those that fit become text. A client's batch
 * has no key limit, because its node limits the answer's size.
 */
export class ValueReader {
  readonly #isClient: boolean
  #stepKeys: number
  /** The mean size of the values in the last batch. */
  #meanBytes = 0

  constructor (isClient: boolean) {
    this.#isClient = isClient
    this.#stepKeys = isClient ? Infinity : FIRST_STEP_KEYS
  }

  /** The estimated number of values that fit into `READ_BYTES`. */
  get fitting (): number { return Math.ceil(READ_BYTES / this.#meanBytes) }

  /** Reads values until they reach `READ_BYTES`, at least one. */
  async read<Key> (keys: readonly Key[], getMany: GetMany<Key>): Promise<Array<string | undefined>> {
    const { items } = await readPiece({
      firstStep: this.fitting,
      next: (count, start) => this.#step(keys.slice(start, start + Math.min(count, this.#stepKeys)), getMany),
      sizeOf: value => value?.length ?? 0
    }, keys.length, READ_BYTES)
    return items.map(textOf)
  }

  /** Cuts values that were read elsewhere at `READ_BYTES`. */
  first (texts: ReadonlyArray<string | undefined>): Array<string | undefined> {
    this.#measure(texts)
    let left = READ_BYTES
    const last = texts.findIndex(text => (left -= text?.length ?? 0) <= 0)
    return texts.slice(0, last === -1 ? Infinity : last + 1)
  }

  #measure (values: ReadonlyArray<Bytes | string>): void {
    if (values.length === 0) return
    this.#meanBytes = values.reduce((sum, value) => sum + (value?.length ?? 0), 0) / values.length
  }

  async #step<Key> (keys: Key[], getMany: GetMany<Key>): Promise<Bytes[]> {
    const mayBeRefused = this.#isClient && keys.length > 1
    try {
      const values = await getMany(keys, mayBeRefused ? IN_ONE_CALL : AS_BYTES)
      this.#measure(values)
      this.#stepKeys = Math.max(this.#stepKeys, STEP_KEYS)
      return values
    } catch (error) {
      if (!mayBeRefused || (error as { code?: unknown }).code !== codes.tooLarge) throw error
      return await this.#step(keys.slice(0, Math.ceil(keys.length * RETRY_SHARE)), getMany)
    }
  }
}
