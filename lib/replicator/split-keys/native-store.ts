import { AbstractIterator, AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import type { OwnProperties } from '../../database/own-properties.ts'
import type { PointApi } from '../../database/point-reads.ts'
import type { Data, PrivateLevel, PrivateOptions, PrivateRangeOptions } from '../../database/private-api.ts'
import { StatusProbe } from '../../database/read-errors.ts'
import type { ByteRange } from '../../store/keys.ts'
import { dropHandleOnClose } from './native-handles.ts'

export type Entry = [key: Data, value: Data]
/** A value as LevelDB's files have it; undefined for an absent key. */
export type StoredValue = Uint8Array | undefined

/** The private API of classic-level's snapshot. `_close()` releases it synchronously. */
export interface NativeSnapshot {
  _close (): Promise<void>
}

/** The private API of an iterator. Only classic-level's own has `cached`. */
export interface NativeIterator {
  readonly cached?: number
  _next (): Promise<Entry | undefined>
  _nextv (size: number, options: object): Promise<Entry[]>
  _seek (target: Data, options: object): void
  _close (): Promise<void>
}

interface Methods extends PointApi, Pick<PrivateLevel, '_batch' | '_chainedBatch' | '_open' | '_close'> {
  _iterator (options: PrivateRangeOptions): NativeIterator
  _snapshot (options: object): NativeSnapshot
  compactRange (start: Uint8Array, end: Uint8Array, options: object): Promise<void>
}

export const BYTES = { keyEncoding: 'buffer', valueEncoding: 'buffer', fillCache: false } as const

/** Snapshot options with a dummy owner, so that closing the database does not close the snapshot. */
const UNOWNED = { owner: { attachResource () {}, detachResource () {} } }
/** A key beyond all user keys, so that compacting it moves no data. */
const BEYOND = new Uint8Array(64).fill(0xff)
const CHUNK_BYTES = 256 * 1024
/** The most concurrent seeks. Each takes a pool thread and an iterator. */
const SEEKS_MAX = 16
/** The sample size of `compareKeys()`. */
const SAMPLE_KEYS = 16
const METHODS = [
  '_get', '_getSync', '_getMany', '_has', '_hasMany', '_batch', '_chainedBatch', '_open', '_close', '_iterator',
  '_snapshot', 'compactRange'
] as const

const symbols = AbstractIterator as unknown as { keyEncoding: symbol, valueEncoding: symbol }

/**
 * Whether this is classic-level or a subclass, and not a database that forwards its calls to one. Only private traits
 * distinguish the two, so either is enough: the getter of `location`, or the symbol of the native handle.
 */
export function ownsLevelDb (root: PrivateLevel): boolean {
  return hasClassicApi(root) && (Object.hasOwn(basePrototypeOf(root), 'location') || handleKeyOf(root) !== undefined)
}

/** Whether the database's class has the methods that classic-level documents beyond those of abstract-level. */
export function hasClassicApi (root: PrivateLevel): boolean {
  const base = basePrototypeOf(root)
  return Object.hasOwn(base, 'getProperty') && 'repair' in base.constructor
}

/** The key of classic-level's native handle: the first such symbol, since a subclass's constructor runs later. */
export function handleKeyOf (root: PrivateLevel): symbol | undefined {
  return Object.getOwnPropertySymbols(root).find(symbol => symbol.description === 'context')
}

/** The prototype of the class that extends `AbstractLevel` directly. */
export function basePrototypeOf (object: object): object {
  const parent = Object.getPrototypeOf(object) as object | null
  return parent === null || parent === AbstractLevel.prototype ? object : basePrototypeOf(parent)
}

/** Replaces a method of a prototype for the time of one synchronous call. A frozen prototype stays as it is. */
export function withMethod<Result> (prototype: object, name: string, method: unknown, call: () => Result): Result {
  const original: unknown = Reflect.get(prototype, name)
  Reflect.set(prototype, name, method)
  try {
    return call()
  } finally {
    Reflect.set(prototype, name, original)
  }
}

/** Gives the split-key guard access to a LevelDB database's methods without the guard's own wrappers. */
export class NativeStore {
  readonly root: PrivateLevel
  /**
   * The database's methods, including overrides by a subclass or patch, which may transform keys and values. Used for
   * the program's calls.
   */
  readonly call: Methods
  /** classic-level's own methods, which take and give the bytes of the files. Checks and healing use only these. */
  readonly raw: Methods
  /**
   * Whether the program's calls use the same keys and snapshots as LevelDB itself. False once a subclass or patch is
   * known to transform keys, or to use its own kind of snapshot. Then no read can be corrected.
   */
  sharesKeys = true
  readonly #base: object
  readonly #originals: ReadonlyMap<keyof Methods, () => unknown>
  #hasComparedKeys = false

  constructor (root: PrivateLevel, properties: OwnProperties) {
    this.root = root
    this.#base = basePrototypeOf(root)
    this.#originals = new Map(METHODS.map(name => [name, properties.original(name)]))
    const bound = (lookupOf: (name: string) => () => (...args: unknown[]) => unknown): Methods =>
      Object.fromEntries(METHODS.map(name => {
        const lookup = lookupOf(name)
        return [name, (...args: unknown[]): unknown => lookup().apply(root, args)]
      })) as unknown as Methods
    const call = bound(name => properties.original(name))
    this.call = {
      ...call,
      _iterator: options => dropHandleOnClose(call._iterator(options)),
      _snapshot: options => dropHandleOnClose(call._snapshot(options))
    }
    this.raw = bound(name => () => Reflect.get(this.#base, name))
  }

  /** Whether a subclass or a patch has replaced one of these methods. */
  overrides (...names: Array<keyof Methods>): boolean {
    return names.some(name => this.#originals.get(name)?.() !== Reflect.get(this.#base, name))
  }

  /**
   * Passes a stored value through a subclass's `_getSync()`, as if `super._getSync()` had returned it. Returns null if
   * the subclass does not call `super`.
   */
  decodeSync (key: Data, value: StoredValue, options: PrivateOptions): { result: Data | undefined } | null {
    const { root } = this
    const { _getSync } = this.#base as Methods
    let isAsked = false
    function give (this: PrivateLevel, asked: Data, given: PrivateOptions): Data | undefined {
      if (this !== root || idOf(asked) !== idOf(key)) return _getSync.call(this, asked, given)
      isAsked = true
      return valueOf(value, given)
    }
    const result = withMethod(this.#base, '_getSync', give, () => this.call._getSync(key, options))
    return isAsked ? { result } : null
  }

  /**
   * Detects whether a subclass or patch transforms keys, and sets `sharesKeys`: reads a few keys through the overrides,
   * and looks them up with classic-level's own methods.
   */
  async compareKeys (): Promise<void> {
    if (this.#hasComparedKeys || !this.overrides('_iterator', '_snapshot')) return
    const snapshot = this.snapshot()
    const rawSnapshot = this.snapshot(this.raw)
    try {
      const options = { ...BYTES, snapshot }
      // An override that cannot decode an entry must not stop the healing. The next call tries again.
      const [sample] = await Promise.allSettled([this.entries(this.call, {}, SAMPLE_KEYS, options)])
      if (sample.status === 'rejected' || sample.value.length === 0) return
      const exists = await this.raw._hasMany(sample.value.map(([key]) => key), options)
      this.sharesKeys = snapshot.constructor === rawSnapshot.constructor && !exists.includes(false)
      this.#hasComparedKeys = true
    } finally {
      await Promise.all([snapshot._close(), rawSnapshot._close()])
    }
  }

  /** Takes a snapshot that the caller must close: closing the database does not. */
  snapshot (methods = this.call): NativeSnapshot {
    return methods._snapshot(UNOWNED)
  }

  /** Creates an iterator that the caller must close: closing the database does not. */
  iterator (methods: Methods, options: PrivateRangeOptions): NativeIterator {
    const db = this.root as unknown as AnyLevel
    // An override may rely on every option that abstract-level passes.
    const iterator = methods._iterator({
      keys: true,
      values: true,
      ...options,
      [symbols.keyEncoding]: db.keyEncoding(options.keyEncoding ?? 'buffer'),
      [symbols.valueEncoding]: db.valueEncoding(options.valueEncoding ?? 'buffer')
    })
    this.root.detachResource(iterator)
    return iterator
  }

  /** Reads up to `limit` entries from the start of a range. Only an empty result means that there are no more. */
  async entries (methods: Methods, range: ByteRange, limit: number, options: PrivateOptions): Promise<Entry[]> {
    const iterator =
      this.iterator(methods, { ...options, ...range, reverse: false, limit, highWaterMarkBytes: CHUNK_BYTES })
    try {
      return await iterator._nextv(limit, {})
    } finally {
      await iterator._close()
    }
  }

  /** Like `_getMany()`, but through iterators, which take the newest version of a key from whatever level. */
  async seekMany (methods: Methods, keys: readonly Data[], options: PrivateOptions): Promise<Array<Data | undefined>> {
    const values: Array<Data | undefined> = []
    for (let at = 0; at < keys.length; at += SEEKS_MAX) {
      const seeks = keys.slice(at, at + SEEKS_MAX).map(key => this.#seek(methods, key, options))
      // Await all seeks, even after a failure, since the caller may then close the snapshot.
      for (const result of await Promise.allSettled(seeks)) {
        if (result.status === 'rejected') throw result.reason
        values.push(result.value)
      }
    }
    return values
  }

  /** Rejects if LevelDB has skipped a table that it could not read, which may have a newer version of the key. */
  async #seek (methods: Methods, key: Data, options: PrivateOptions): Promise<Data | undefined> {
    const probe = new StatusProbe()
    const signal = probe as unknown as AbortSignal
    const iterator = this.iterator(methods, { ...options, gte: key, lte: key, reverse: false, limit: 1, signal })
    try {
      const [entry] = await iterator._nextv(1, {})
      if (entry !== undefined) await probe.ask(() => iterator._nextv(1, {}))
      return entry?.[1]
    } finally {
      await iterator._close()
    }
  }

  /** Waits for any running compaction, by compacting an empty range. The database's `status` must be 'open'. */
  compactNothing (): Promise<void> {
    return this.raw.compactRange(BEYOND, BEYOND, BYTES)
  }
}

/** A key as a string, for maps. */
export function idOf (key: Data): string {
  return bufferOf(key).toString('latin1')
}

export function isSameValue (a: Data | null | undefined, b: Data | null | undefined): boolean {
  return a == null || b == null ? a == null && b == null : bufferOf(a).equals(bufferOf(b))
}

/** A copy of a value, in the format that a read asks for. */
export function valueOf (value: StoredValue, { valueEncoding }: PrivateOptions): Data | undefined {
  if (value === undefined) return undefined
  return valueEncoding === 'utf8' ? bufferOf(value).toString() : Buffer.from(value)
}

export function keyOf (id: string): Buffer {
  return Buffer.from(id, 'latin1')
}

export function bufferOf (data: Data): Buffer {
  return typeof data === 'string' ? Buffer.from(data) : Buffer.from(data.buffer, data.byteOffset, data.length)
}
