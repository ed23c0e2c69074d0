import type { AbstractSnapshot } from 'abstract-level'
import type { Data, PrivateOptions, PrivateRangeOptions } from '../../database/private-api.ts'
import type { ByteRange } from '../../store/keys.ts'
import { rangeFilter } from '../../store/keys.ts'
import { Damage } from '../../store/leveldb/format.ts'
import { corruptionError } from '../../store/store-error.ts'
import { FilteredIterator } from './filtered-iterator.ts'
import type { Finding } from './healer.ts'
import type { NativeIterator, NativeSnapshot, NativeStore } from './native-store.ts'
import { bufferOf, BYTES, idOf, isSameValue, keyOf, valueOf } from './native-store.ts'
import type { SnapshotView } from './snapshot-view.ts'
import { unanswerableError } from './snapshot-view.ts'
import type { StoreWatch } from './store-watch.ts'
import { readSync } from './sync-read.ts'

type Value = Data | undefined

/**
 * The operations behind `get()` and `getMany()`, or behind `has()` and `hasMany()`, so that both share the correcting
 * code.
 */
interface PointRead<Result> {
  readonly one: (key: Data, options: PrivateOptions) => Promise<Result>
  readonly many: (keys: Data[], options: PrivateOptions) => Promise<Result[]>
  /** Whether a subclass or patch overrides this read, and so may transform the stored bytes. */
  readonly isOverridden: () => boolean
  /** Reads the keys through iterators, which find a key's newest version at any level. */
  readonly seek: (keys: Data[], options: PrivateOptions) => Promise<Result[]>
  readonly of: (value: Uint8Array | undefined, options: PrivateOptions) => Result
}

/** The shortest text whose UTF-8 can overflow classic-level's buffer for the key of `getSync()`. */
const OVERFLOW_LENGTH_MIN = 21

/**
 * Wraps LevelDB's reads to correct them for split keys. While splits are possible, each read checks the MANIFEST
 * afterwards, and so learns of every split that could have affected it.
 */
export class CorrectedReads {
  readonly #native: NativeStore
  readonly #watch: () => StoreWatch | null
  readonly #values: PointRead<Value>
  readonly #presence: PointRead<boolean>

  /** `watch` returns the current `StoreWatch`, or null if the store's files are not LevelDB's. */
  constructor (native: NativeStore, watch: () => StoreWatch | null) {
    const { _get, _getMany, _has, _hasMany } = native.call
    this.#native = native
    this.#watch = watch
    this.#values = {
      one: _get,
      many: _getMany,
      isOverridden: () => native.overrides('_get', '_getMany', '_iterator'),
      seek: (keys, options) => native.seekMany(native.call, keys, options),
      of: valueOf
    }
    this.#presence = {
      one: _has,
      many: _hasMany,
      isOverridden: () => native.overrides('_has', '_hasMany'),
      seek: _hasMany,
      of: value => value !== undefined
    }
  }

  get (key: Data, options: PrivateOptions): Promise<Value> {
    return this.#read(this.#values, key, options) as Promise<Value>
  }

  has (key: Data, options: PrivateOptions): Promise<boolean> {
    return this.#read(this.#presence, key, options) as Promise<boolean>
  }

  getMany (keys: Data[], options: PrivateOptions): Promise<Value[]> {
    return this.#read(this.#values, keys, options) as Promise<Value[]>
  }

  hasMany (keys: Data[], options: PrivateOptions): Promise<boolean[]> {
    return this.#read(this.#presence, keys, options) as Promise<boolean[]>
  }

  getSync (key: Data, options: PrivateOptions): Value {
    // classic-level reads a prefix of the key if its buffer ends within a character.
    if (typeof key === 'string' && key.length >= OVERFLOW_LENGTH_MIN && Buffer.byteLength(key) > key.length) {
      return this.getSync(bufferOf(key), { ...options, keyEncoding: 'buffer' })
    }
    const watch = this.#watch()
    if (watch === null) return this.#native.call._getSync(key, options)
    try {
      return readSync(this.#native, watch, key, options)
    } catch (error) {
      throw error instanceof Damage ? corruptionError(error) : error
    }
  }

  snapshot (options: object): NativeSnapshot {
    const watch = this.#watch()
    const snapshot = this.#native.call._snapshot(options)
    if (watch !== null) {
      const view = watch.track(snapshot)
      snapshot._close = () => view.close()
    }
    return snapshot
  }

  /**
   * Creates an iterator. LevelDB's iterators pin their own tables and sequence number, so the snapshot that
   * classic-level holds for each would only make compactions split keys. To avoid that, this passes an explicit
   * snapshot, and releases it immediately.
   */
  iterator (options: PrivateRangeOptions): NativeIterator {
    const native = this.#native
    const watch = this.#watch()
    if (watch === null) return native.call._iterator(options)
    const view = options.snapshot == null ? watch.track(native.snapshot()) : watch.viewOf(options)?.retain()
    if (view === undefined) return native.call._iterator(withoutClosedSnapshot(options))
    const { snapshot } = view
    try {
      const iterator = native.call._iterator(options.snapshot == null ? { ...options, snapshot } : options)
      if (iterator.cached === undefined) return holdUntilClosed(iterator, view)
      try {
        watch.readManifestIfNeeded()
      } catch (error) {
        this.#discard(iterator)
        throw error
      }
      if (!this.#mayShowDeleted(watch, view, options)) return iterator
      this.#discard(iterator)
      view.retain()
      const answers = watch.healer.heal().then(() => native.sharesKeys ? view.answers : null)
        .finally(() => { view.release() })
      return new FilteredIterator(native, options, snapshot, answers)
    } finally {
      view.release()
    }
  }

  /** Closes an iterator that no caller gets. classic-level aborts the process if one is open when it closes. */
  #discard (iterator: NativeIterator): void {
    this.#native.root.detachResource(iterator)
    void iterator._close()
  }

  /** Reads one key or many from LevelDB, and corrects the result if a key turns out to be split. */
  #read<Result> (read: PointRead<Result>, keys: Data | Data[], options: PrivateOptions): Promise<Result | Result[]> {
    const watch = this.#watch()
    const isMany = Array.isArray(keys)
    // Retrying a multi-key read would see a later state, so take the slow path, which has its own snapshot.
    if (watch !== null && (!watch.isPlain(options) || (isMany && watch.ages.maySplit && options.snapshot == null))) {
      return this.#slowRead(watch, read, keys, options)
    }
    const plain: Promise<Result | Result[]> = isMany ? read.many(keys, options) : read.one(keys, options)
    if (watch === null) return plain
    const since = watch.healer.lastFinding
    // Without an explicit snapshot, classic-level takes one for this read.
    const generation = options.snapshot == null ? watch.ages.open() : null
    return plain.then(result => {
      watch.onReleased(generation)
      return since.next === null || !isFound(listOf(keys), since) ? result : this.#slowRead(watch, read, keys, options)
    }, (error: unknown) => {
      watch.onReleased(generation)
      throw error
    })
  }

  /**
   * Performs a corrected read. It is attached as a resource, so that the database's `close()` waits for it even after
   * `release()`: LevelDB aborts the process if it closes with a snapshot open.
   */
  async #slowRead<Result> (
    watch: StoreWatch, read: PointRead<Result>, keys: Data | Data[], options: PrivateOptions
  ): Promise<Result | Result[]> {
    const { root } = this.#native
    const results = this.#corrected(watch, read, keys, options)
    const resource = { close: () => Promise.allSettled([results]) }
    root.attachResource(resource)
    try {
      return Array.isArray(keys) ? await results : (await results)[0] as Result
    } finally {
      root.detachResource(resource)
    }
  }

  async #corrected<Result> (
    watch: StoreWatch, read: PointRead<Result>, keys: Data | Data[], given: PrivateOptions
  ): Promise<Result[]> {
    watch.assertOpen()
    const view = given.snapshot == null ? watch.track(this.#native.snapshot()) : watch.viewOf(given)?.retain()
    try {
      const options = given.snapshot == null ? { ...given, snapshot: view?.snapshot ?? null } : given
      // The caller may reuse the memory of its keys.
      const copies = listOf(keys).map(key => typeof key === 'string' ? key : Buffer.from(key))
      const ask = async (some: Data[]): Promise<Result[]> =>
        Array.isArray(keys) ? await read.many(some, options) : [await read.one(some[0] as Data, options)]
      // A snapshot without a `SnapshotView` predates the guard.
      const isChecked = view?.isChecked === true
      const isOverridden = read.isOverridden()
      const misread = isOverridden && !isChecked ? await this.#misread(copies, options) : null
      const results = await (isChecked || isOverridden ? ask(copies) : read.seek(copies, options))
      watch.readManifestIfNeeded()
      if (misread === null && view?.answers == null && watch.healer.pending.size === 0) return results

      if (copies.some(key => watch.healer.isDisplaced(idOf(key)))) await watch.healer.heal()
      if (!this.#native.sharesKeys) return results
      for (const [i, key] of copies.entries()) {
        const answer = view?.answers?.get(idOf(key))
        if (answer === undefined && misread?.[i] !== true) continue
        if (answer === 'unknown') throw unanswerableError()
        let right = isOverridden ? await this.#askUnlessMisread(watch, ask, key, answer === 'absent', options) : null
        if (answer === 'absent') right ??= [read.of(undefined, options)]
        else if (!isOverridden && answer !== undefined && 'value' in answer) right = [read.of(answer.value, options)]
        results[i] = (right ?? await read.seek([key], options))[0] as Result
      }
      return results
    } finally {
      view?.release()
    }
  }

  /**
   * For each key, whether LevelDB's own `get()` is wrong: it disagrees with iterators or, with `areDeleted`, finds any
   * value.
   */
  async #misread (keys: Data[], { snapshot = null }: PrivateOptions, areDeleted = false): Promise<boolean[]> {
    const native = this.#native
    const options = { ...BYTES, snapshot }
    const bytes = keys.map(bufferOf)
    const found = await native.raw._getMany(bytes, options)
    const right = areDeleted ? [] : await native.seekMany(native.raw, bytes, options)
    return found.map((value, i) => !isSameValue(value, right[i]))
  }

  /**
   * Reads a key through a subclass's or patch's method, `ask`. Returns null if LevelDB may have supplied a wrong
   * version.
   */
  async #askUnlessMisread<Result> (
    watch: StoreWatch, ask: (keys: Data[]) => Promise<Result[]>, key: Data, isDeleted: boolean, options: PrivateOptions
  ): Promise<Result[] | null> {
    const { replaced } = watch.tail
    const [wasMisread] = await this.#misread([key], options, isDeleted)
    if (wasMisread === true) return null
    const results = await ask([key])
    const [isMisread] = await this.#misread([key], options, isDeleted)
    watch.readManifest()
    return isMisread === true || watch.tail.replaced !== replaced ? null : results
  }

  #mayShowDeleted ({ healer }: StoreWatch, { answers }: SnapshotView, options: PrivateRangeOptions): boolean {
    if ((answers === null && healer.pending.size === 0) || !this.#native.sharesKeys) return false
    const isInRange = rangeFilter(rangeOf(options))
    for (const id of healer.pending.keys()) if (healer.isDisplaced(id) && isInRange(keyOf(id))) return true
    for (const [id, answer] of answers ?? []) if (typeof answer === 'string' && isInRange(keyOf(id))) return true
    return false
  }
}

function listOf (keys: Data | Data[]): Data[] {
  return Array.isArray(keys) ? keys : [keys]
}

function isFound (keys: readonly Data[], since: Finding): boolean {
  const ids = new Set(keys.map(idOf))
  for (let finding = since.next; finding !== null; finding = finding.next) if (ids.has(finding.id)) return true
  return false
}

/**
 * Returns inclusive bounds that cover an iterator's range. As in classic-level, `gte` and `lte` override `gt` and `lt`.
 */
function rangeOf ({ gte, gt, lte, lt }: PrivateRangeOptions): ByteRange {
  const [from, to] = [gte ?? gt, lte ?? lt]
  return { ...from != null && { gte: bufferOf(from) }, ...to != null && { lte: bufferOf(to) } }
}

/**
 * Replaces a closed snapshot in `options` with a stub that makes reads fail. classic-level would use its freed memory.
 */
function withoutClosedSnapshot (options: PrivateRangeOptions): PrivateRangeOptions {
  const snapshot = options.snapshot as AbstractSnapshot
  try {
    snapshot.ref()
  } catch (error) {
    return { ...options, snapshot: { ref () { throw error } } }
  }
  snapshot.unref()
  return options
}

/** Keeps the snapshot open for a subclass's iterator, which may use it later. */
function holdUntilClosed (iterator: NativeIterator, view: SnapshotView): NativeIterator {
  const { _close } = iterator
  view.retain()
  iterator._close = () => _close.call(iterator).finally(() => { view.release() })
  return iterator
}
