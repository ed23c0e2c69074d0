/** The `tx` of a mutator: what the page and the server share, so that both accept and refuse the same calls. */

export interface MutatorReadOptions {
  /** Default: that of the stream's `db`. */
  keyEncoding?: any
  valueEncoding?: any
}

export interface MutatorDelOptions<V = any> extends MutatorReadOptions {
  /** Rejects the mutation if the key exists. */
  ifAbsent?: boolean | undefined
  /** Rejects the mutation unless the key has this value, compared as it is stored. `undefined`: unless it is absent. */
  ifValue?: V | undefined
}

export interface MutatorPutOptions<V = any> extends MutatorDelOptions<V> {
  /** Counts from the commit on the server. The page sees the expiry as a deletion. */
  ttlMs?: number | undefined
  /** The key keeps its deadline. */
  keepTtl?: boolean | undefined
}

export interface MutatorRangeOptions<K = any> extends MutatorReadOptions {
  gt?: K | undefined
  gte?: K | undefined
  lt?: K | undefined
  lte?: K | undefined
  limit?: number | undefined
  reverse?: boolean | undefined
}

/** A range, which is read whole, up to its `limit`. */
export interface MutatorIterator<Item> extends AsyncIterable<Item> {
  all (): Promise<Item[]>
}

interface RangeReads<K, V> {
  /** Gives only keys within the stream's range. */
  iterator (options?: MutatorRangeOptions<K>): MutatorIterator<[K, V]>
  keys (options?: MutatorRangeOptions<K>): MutatorIterator<K>
  values (options?: MutatorRangeOptions<K>): MutatorIterator<V>
}

/**
 * Methods that a mock may leave out, and that callers use without a check. TypeScript adds no `undefined` to an
 * optional property of this mapped type, because the property's type mentions `void`.
 */
type OptionalInMocks<Methods> = { [Name in keyof Partial<Methods>]: Methods[Name] | (Methods[Name] & void) }

/** What a mutator can do, in the page and on the server. Its writes happen together, or not at all. */
export interface MutatorTransaction<K = any, V = any> extends OptionalInMocks<RangeReads<K, V>> {
  get (key: K, options?: MutatorReadOptions): Promise<V | undefined>
  put (key: K, value: V, options?: MutatorPutOptions<V>): void
  del (key: K, options?: MutatorDelOptions<V>): void
  /** Throws, and so discards the writes. The page is told the reason. */
  reject (reason: string): never
}

/** Implemented by the page and the server. Options arrive validated, and only `ifValue` can be `undefined`. */
export interface Operations {
  get (key: unknown, options: MutatorReadOptions): Promise<unknown>
  /** With `isKeysOnly`, values are not decoded. */
  entries (options: MutatorRangeOptions, isKeysOnly: boolean): Promise<unknown[][]>
  put (key: unknown, value: unknown, options: MutatorPutOptions): void
  del (key: unknown, options: MutatorDelOptions): void
  reject (reason: string): never
}

export const CONDITION_FAILED = 'condition failed'

const ofRead = ['keyEncoding', 'valueEncoding']
const ofDel = [...ofRead, 'ifAbsent', 'ifValue']
const ofPut = [...ofDel, 'ttlMs', 'keepTtl']
const ofRange = [...ofRead, 'gt', 'gte', 'lt', 'lte', 'limit', 'reverse']

export function transactionOf ({ get, entries, put, del, reject }: Operations): MutatorTransaction {
  /** `part`: 0 for keys, 1 for values. */
  const iterate = (part?: number) => (options?: object): MutatorIterator<any> => {
    const items = entries(checked(options, ofRange), part === 0)
      .then(all => part === undefined ? all : all.map(entry => entry[part]))
    // The mutator gets the error when it reads the result, if it ever does.
    items.catch(() => {})
    return { all: () => items, async * [Symbol.asyncIterator] () { yield * await items } }
  }
  return {
    get: async (key, options) => await get(key, checked(options, ofRead)),
    iterator: iterate(),
    keys: iterate(0),
    values: iterate(1),
    put (key, value, options) { put(key, value, checked(options, ofPut)) },
    del (key, options) { del(key, checked(options, ofDel)) },
    reject
  }
}

function checked (options: object | undefined, known: string[]): object {
  const given = Object.entries(options ?? {}).filter(([name, value]) => value !== undefined || name === 'ifValue')
  for (const [name, value] of given) {
    if (!known.includes(name) && value !== false) {
      throw new TypeError(`This call of a mutator's tx takes no '${name}': use server.tx`)
    }
  }
  return Object.fromEntries(given.filter(([name]) => known.includes(name)))
}
