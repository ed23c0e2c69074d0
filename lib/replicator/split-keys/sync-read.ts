import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Data, PrivateOptions } from '../../database/private-api.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { NativeStore, StoredValue } from './native-store.ts'
import { bufferOf, BYTES, idOf, isSameValue, valueOf } from './native-store.ts'
import { unanswerableError } from './snapshot-view.ts'
import type { StoreWatch } from './store-watch.ts'

/**
 * Like `_getSync()`, but returns a split key's correct value, or throws if that is unknown. It cannot wait for the
 * key's rewrite, so it reads LevelDB's files itself.
 */
export function readSync (
  native: NativeStore, watch: StoreWatch, key: Data, options: PrivateOptions
): Data | undefined {
  const view = watch.viewOf(options)
  const isChecked = options.snapshot == null ? watch.unchecked === 0 : view?.isChecked === true
  // Check first, because a compaction could remove the inversion after it has misled the read.
  const inversion = isChecked ? null : watch.versions.findInversion(bufferOf(key), watch.firstSequence)
  const result = native.call._getSync(key, options)
  watch.readManifestIfNeeded()
  if (inversion === null && view?.answers == null && watch.healer.pending.size === 0) return result

  const id = idOf(key)
  const answer = view?.answers?.get(id)
  const isDisplaced = watch.healer.isDisplaced(id)
  if ((inversion === null && answer === undefined && !isDisplaced) || !native.sharesKeys) return result

  const readStored = (): StoredValue =>
    native.raw._getSync(bufferOf(key), { ...BYTES, snapshot: options.snapshot ?? null }) as StoredValue
  const stored = readStored()
  const resultOf = (right: StoredValue): Data | undefined => {
    if (!native.overrides('_getSync')) return valueOf(right, options)
    const decoded = native.decodeSync(key, right, options)
    if (decoded !== null) return decoded.result
    // A patch that has kept the original method can decode only the value that LevelDB gives it.
    const repeated = native.call._getSync(key, options)
    if (isSameValue(stored, right) && isSameValue(readStored(), right)) return repeated
    if (right === undefined) return undefined
    // A store's read methods agree, so if one is not overridden, this override does not transform values.
    const hasPlainRead = (['_get', '_getMany', '_iterator'] as const).some(name => !native.overrides(name))
    if (hasPlainRead && isSameValue(repeated, valueOf(stored, options))) return valueOf(right, options)
    throw new ReplicatorError(
      codes.incomplete,
      'A compaction of LevelDB has mixed up the versions of this key, so getSync() cannot answer for it. Use get()'
    )
  }

  if (answer === 'absent') return resultOf(undefined)
  if (answer === 'unknown') throw unanswerableError()
  if (answer !== undefined) {
    if ('value' in answer) return resultOf(answer.value)
    if (stored === undefined || crc32c(stored) !== answer.checksum) throw unanswerableError()
    return resultOf(stored)
  }
  if (isDisplaced && options.snapshot == null) return resultOf(watch.healer.valueOf(id))
  if (isDisplaced || inversion === null) throw unanswerableError()
  if (!isSameValue(stored, inversion.upper.value)) return resultOf(stored)
  const newest = watch.versions.newest(bufferOf(key))
  const isInEveryView = view !== undefined && newest?.sequence === inversion.newest.sequence
  if (options.snapshot != null && !isInEveryView) throw unanswerableError()
  return resultOf(newest?.value ?? undefined)
}
