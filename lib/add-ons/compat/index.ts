/**
 * Adapts an abstract-level 1 or 2 store for replication: `compatLevel()` validates it, and `CompatDatabase` forwards
 * calls to it. See `docs/reference/stores.md`.
 */
import type { AbstractDatabaseOptions, AbstractLevel } from 'abstract-level'
import { assertObject, hintFor } from '../../base/options.ts'
import { checkOptions } from '../../database/call-options.ts'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { isLevelStore, isOutdated, levelUpgradeError } from '../../base/outdated-store.ts'
import { CompatDatabase } from './database.ts'
import type { OldEncoding, OldStore } from './old-store.ts'

export type { OldStore }

export interface CompatOptions<K, V> extends AbstractDatabaseOptions<K, V> {
  /**
   * The store's directory, in which a node then keeps its log in files. From then on, the node needs this option.
   *
   * @defaultValue none: the log is in the store
   */
  location?: string | undefined
}

const METHODS = ['keyEncoding', 'valueEncoding', 'open', 'close', 'getMany', 'batch', 'clear', 'iterator'] as const
const STANDARD_ENCODINGS = ['utf8', 'json', 'buffer', 'view', 'hex', 'base64']

const databases = new WeakMap<OldStore, { readonly status: string }>()

/**
 * Returns a database of abstract-level 3 that keeps its entries in `store`, and opens and closes it. Use only the
 * result from then on. It has the store's default encodings, unless `options` name others.
 *
 * Throws LEVEL_NOT_SUPPORTED for a store that cannot be replicated safely in this way.
 *
 * @example const replicator = Replicator(compatLevel(new RocksLevel('./data'), { location: './data' }))
 */
export function compatLevel<K = string, V = string> (
  store: OldStore, options: CompatOptions<K, V> = {}
): AbstractLevel<Uint8Array, K, V> {
  if (!METHODS.every(name => typeof store?.[name] === 'function')) {
    throw new TypeError("The argument 'store' must be a database of abstract-level 1 or 2, not a levelup or leveldown")
  }
  assertObject(options)
  checkOptions('sublevel', options)
  const typo = Object.keys(options).find(name => name !== 'location' && hintFor(name, ['location']) !== '')
  if (typo !== undefined) throw new TypeError(`There is no option '${typo}': did you mean 'location'?`)
  if (isLevelStore(store) && isOutdated(store)) throw levelUpgradeError()
  if ('snapshot' in store) {
    throw refusal('This store runs on abstract-level 3: pass it to Replicator() as it is, or remove the override')
  }
  if (typeof (store as { prefix?: unknown }).prefix === 'string') {
    throw refusal('This is a sublevel: pass the whole store to compatLevel(), and take the sublevel of the result')
  }
  if ((store as { type?: unknown }).type === 'many-level') {
    throw refusal(
      "many-level and rave-level drop the option 'sync', so a power cut can lose acknowledged writes, and two nodes " +
        'on one such store lose updates. Give each node its own store, and use quorum-level/client in other processes'
    )
  }
  const format = binaryFormatOf(store)
  if ((databases.get(store)?.status ?? 'closed') !== 'closed') {
    throw new ReplicatorError(codes.alreadyWrapped, 'compatLevel() already wraps this store: use its first result')
  }
  const { keyEncoding = copyOf(store.keyEncoding()), valueEncoding = copyOf(store.valueEncoding()) } = options
  const location = locationOf(store, options.location)
  const db = new CompatDatabase<K, V>(store, format, { ...options, keyEncoding, valueEncoding }, location)
  databases.set(store, db)
  return db as AnyLevel<K, V>
}

function locationOf (store: OldStore, location: unknown): string | undefined {
  if (location == null) return undefined
  if (typeof location !== 'string' || location === '') {
    throw new TypeError("The option 'location' must be the path of the store's directory")
  }
  if (store.supports.permanence === true) return location
  warn("The option 'location' of compatLevel() gives this store no log files, because it is not persistent")
  return undefined
}

function warn (message: string): void {
  if (typeof globalThis.process?.emitWarning === 'function') globalThis.process.emitWarning(message)
  else console.warn(message)
}

function binaryFormatOf (store: OldStore): string {
  try {
    return store.keyEncoding('buffer').format
  } catch (cause) {
    throw refusal('This store keeps only text, but replication needs one that keeps bytes', cause)
  }
}

/** Passes a standard encoding by name, so the new database adapts it to its own format. */
function copyOf (encoding: OldEncoding): unknown {
  return STANDARD_ENCODINGS.includes(encoding.commonName) ? encoding.commonName : encoding
}

function refusal (message: string, cause?: unknown): ReplicatorError {
  return new ReplicatorError(codes.notSupported, message, cause === undefined ? {} : { cause })
}
