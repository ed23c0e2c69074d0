import type { Gate } from './gate.ts'
import type { Data, PrivateLevel, PrivateOptions } from './private-api.ts'
import type { RawStore } from './raw-store.ts'
import { copyData, toBytes } from './formats.ts'
import { GatheredReads } from './gathered-reads.ts'
import { isReservedAt, stripPrefix } from './ranges.ts'
import type { ToData, TransactionStep } from './transaction-view.ts'
import type { Unapplied } from './unapplied.ts'
import { assertWhole } from './whole.ts'

export type PointApi = Pick<PrivateLevel, '_get' | '_getSync' | '_getMany' | '_has' | '_hasMany'>

/**
 * The methods that replace those of `db`. With an open gate each adds one look at it and one call. `offset` is the
 * length of the prefix that the keys carry here.
 */
export function pointReads (
  db: PrivateLevel,
  original: PointApi,
  gate: Gate,
  store: RawStore,
  unapplied: Unapplied,
  offset: number,
  toData: ToData
): PointApi {
  const canonical = (key: Data) => toBytes(stripPrefix(key, offset))
  // UTF-8 has no byte 0xff, so text is never reserved.
  const isReserved = (key: Data) => typeof key !== 'string' && isReservedAt(key, offset)

  /** One original call for the keys that are not reserved, `missing` in the places of the others. */
  async function readMany<T> (
    keys: Data[],
    missing: T,
    wait: Promise<void> | null,
    read: (keys: Data[]) => Promise<T[]>
  ): Promise<T[]> {
    const allowed = keys.filter(key => !isReserved(key))
    if (wait !== null) {
      await wait
      store.assertUsable()
    }
    if (allowed.length === keys.length) return read(keys)

    const results = allowed.length === 0 ? [] : await read(allowed)
    let at = 0
    return keys.map(key => (isReserved(key) ? missing : (results[at++] as T)))
  }

  function many<T> (
    keys: Data[],
    options: PrivateOptions,
    missing: T,
    read: (keys: Data[]) => Promise<T[]>
  ): Promise<T[]> {
    const hasReserved = keys.some(isReserved)
    if (gate.passes || options.snapshot != null) return hasReserved ? readMany(keys, missing, null, read) : read(keys)
    // Of its own, so that the caller may change its buffers while the read waits.
    const stable = keys.map(copyData)
    return readMany(stable, missing, gate.waitForKeys(stable.map(canonical)), read)
  }

  /** In a transaction: what it has written itself, or else what the store has in its snapshot. */
  async function transacted<T> (
    keys: Data[],
    { view }: TransactionStep,
    own: (value: Uint8Array | null) => T,
    read: (keys: Data[], snapshot: object | null) => Promise<T[]>
  ): Promise<T[]> {
    const written = keys.map(key => (isReserved(key) ? null : view.written(canonical(key))))
    const others = keys.filter((_, i) => written[i] === undefined)
    const results = others.length === 0 ? [] : await read(others, view.snapshot)
    let at = 0
    return written.map(value => (value === undefined ? (results[at++] as T) : own(value)))
  }

  const getMany = (keys: Data[], options: PrivateOptions): Promise<Array<Data | undefined>> =>
    original._getMany.call(db, keys, options).then(assertWhole)
  const hasMany = (keys: Data[], options: PrivateOptions): Promise<boolean[]> =>
    original._hasMany.call(db, keys, options).then(assertWhole)

  // Many transactions begin together: when what they have waited for is applied.
  const gets = new GatheredReads<Data | undefined>(
    (key, options) => original._get.call(db, key, options),
    getMany
  )
  const lookUps = new GatheredReads<boolean>(
    (key, options) => original._has.call(db, key, options),
    hasMany
  )

  /** The same for one key. */
  function transactedOne<T> (
    key: Data,
    { view }: TransactionStep,
    options: PrivateOptions,
    own: (value: Uint8Array | null) => T,
    reads: GatheredReads<T>
  ): Promise<T> {
    const written = view.written(canonical(key))
    return written === undefined
      ? reads.read(key, { ...options, snapshot: view.snapshot })
      : Promise.resolve(own(written))
  }

  const getTransacted = (
    keys: Data[],
    step: TransactionStep,
    options: PrivateOptions
  ): Promise<Array<Data | undefined>> =>
    transacted<Data | undefined>(
      keys,
      step,
      value => (value === null ? undefined : toData(value, options.valueEncoding)),
      (keys, snapshot) => getMany(keys, { ...options, snapshot })
    )

  const hasTransacted = (keys: Data[], step: TransactionStep, options: PrivateOptions): Promise<boolean[]> =>
    transacted(
      keys,
      step,
      value => value !== null,
      (keys, snapshot) => hasMany(keys, { ...options, snapshot })
    )

  return {
    _get (key: Data, options: PrivateOptions) {
      if (typeof key !== 'string' && isReservedAt(key, offset)) return Promise.resolve(undefined)
      if (options.snapshot != null) {
        const step = unapplied.stepOf(options)
        if (step === null) return original._get.call(db, key, options)
        return transactedOne(
          key,
          step,
          options,
          value => (value === null ? undefined : toData(value, options.valueEncoding)),
          gets
        )
      }
      if (gate.passes) return original._get.call(db, key, options)

      const stable = copyData(key)
      const wait = gate.waitForKey(canonical(stable))
      if (wait === null) return original._get.call(db, key, options)
      return wait.then(() => {
        store.assertUsable()
        return original._get.call(db, stable, options)
      })
    },

    _has (key: Data, options: PrivateOptions) {
      if (typeof key !== 'string' && isReservedAt(key, offset)) return Promise.resolve(false)
      if (options.snapshot != null) {
        const step = unapplied.stepOf(options)
        if (step === null) return original._has.call(db, key, options)
        return transactedOne(key, step, options, value => value !== null, lookUps)
      }
      if (gate.passes) return original._has.call(db, key, options)

      const stable = copyData(key)
      const wait = gate.waitForKey(canonical(stable))
      if (wait === null) return original._has.call(db, key, options)
      return wait.then(() => {
        store.assertUsable()
        return original._has.call(db, stable, options)
      })
    },

    _getSync (key: Data, options: PrivateOptions) {
      if (typeof key !== 'string' && isReservedAt(key, offset)) return undefined
      if (options.snapshot == null) gate.assertComplete()
      const written = unapplied.overlayOf(options)?.get(canonical(key))
      if (written === undefined) return original._getSync.call(db, key, options)
      return written.type === 'put' ? toData(written.value, options.valueEncoding) : undefined
    },

    _getMany (keys: Data[], options: PrivateOptions) {
      const step = unapplied.stepOf(options)
      if (step !== null) return getTransacted(keys, step, options)
      return many<Data | undefined>(keys, options, undefined, keys => getMany(keys, options))
    },

    _hasMany (keys: Data[], options: PrivateOptions) {
      const step = unapplied.stepOf(options)
      if (step !== null) return hasTransacted(keys, step, options)
      return many<boolean>(keys, options, false, keys => hasMany(keys, options))
    }
  }
}
