/**
 * The functions of the addons of classic-level and leveldown. A dialect is one addon's exact set of functions, each
 * with the types of its arguments. All JavaScript above the addon is the program's own.
 */
import { calls } from '../protocol.ts'
import type { Channel } from './channel.ts'
import { IteratorProxy } from './iterator-proxy.ts'
import type { Options, Range } from './ranges.ts'
import { classicRange, dataOf, keyOf, legacyRange, leveldownRange } from './ranges.ts'
import { BatchProxy, DatabaseProxy, pathsOf, SnapshotProxy } from './proxies.ts'
import type { RecentReads } from './recent-reads.ts'

/** The result of a call on a directory of `--local`, which the real addon has to repeat. */
export const LOCAL = Symbol('local')

export interface AddonFunction {
  /** The names of the arguments' types, from `argumentTypes`. */
  readonly signature: readonly string[]
  /** Does not take the callback. If there is one, it resolves with the callback's results. */
  readonly call: (...args: any[]) => unknown
}

export interface Dialect {
  readonly package: 'classic-level' | 'leveldown'
  readonly majors: readonly number[]
  readonly functions: Readonly<Record<string, AddonFunction>>
}

export const argumentTypes: Readonly<Record<string, (value: unknown) => boolean>> = {
  db: value => value instanceof DatabaseProxy,
  batch: value => value instanceof BatchProxy,
  iterator: value => value instanceof IteratorProxy,
  snapshot: value => value == null || value instanceof SnapshotProxy,
  // An encoding may return nothing, which the addons take for empty.
  data: value => value == null || typeof value === 'string' || ArrayBuffer.isView(value),
  dataOrLength: value => typeof value === 'number' || ArrayBuffer.isView(value),
  text: value => typeof value === 'string',
  number: value => typeof value === 'number',
  bytes: value => ArrayBuffer.isView(value),
  list: Array.isArray,
  options: value => value == null || (typeof value === 'object' && !ArrayBuffer.isView(value)),
  callback: value => typeof value === 'function',
  any: () => true
}

type Functions = Record<string, AddonFunction>
type Db = DatabaseProxy
type Snapshot = SnapshotProxy | undefined

/** The flags of classic-level 3, and the number by which classic-level 2 asks for text. */
const [VALUE_AS_BUFFER, SHARED_KEY, UTF8] = [4, 8, 1]

function fn (signature: string, call: AddonFunction['call']): AddonFunction {
  return { signature: signature.split(' ').filter(type => type !== ''), call }
}

export function dialectsOf (channel: Channel, recent: RecentReads): Dialect[] {
  const common = commonFunctions(channel, recent)
  const legacy = leveldown(common, legacyRange)
  const clearing: Functions = {
    ...leveldown(common, leveldownRange),
    ...withCallbacks({ db_clear: fn('db options', (db: Db, options: Options) => db.clear(leveldownRange(options))) })
  }
  const getMany = fn('db list options', (db: Db, keys: unknown[], options: Options) =>
    db.get(keys, options['asBuffer'] !== false))
  return [
    { package: 'classic-level', majors: [3], functions: classic3(common) },
    { package: 'classic-level', majors: [2], functions: classic2(common) },
    { package: 'classic-level', majors: [1], functions: classic1(common) },
    { package: 'leveldown', majors: [6], functions: { ...clearing, ...withCallbacks({ db_get_many: getMany }) } },
    { package: 'leveldown', majors: [6], functions: clearing },
    { package: 'leveldown', majors: [5, 6], functions: legacy }
  ]
}

interface Common {
  readonly sync: Functions
  /** These return promises. */
  readonly async: Functions
}

function commonFunctions (channel: Channel, recent: RecentReads): Common {
  const onPath = (type: number): AddonFunction => fn('text', async (location: string) => {
    const [isLocal] = await channel.ask(type, pathsOf(location))
    return isLocal === 1 ? LOCAL : undefined
  })
  const onRange = (type: number): AddonFunction => fn('db data data', async (db: Db, start: unknown, end: unknown) =>
    (await channel.ask(type, [db.handle, keyOf(start), keyOf(end)]))[0])
  return {
    sync: {
      db_init: fn('', () => new DatabaseProxy(channel, recent)),
      db_get_property: fn('db text', (db: Db, name) =>
        String(channel.askSync(calls.property, [db.handle, keyOf(name)]))),
      iterator_seek: fn('iterator data', (iterator: IteratorProxy, target) => { iterator.seek(dataOf(target)) }),
      batch_init: fn('db', (db: Db) => new BatchProxy(db)),
      batch_put: fn('batch data data', (batch: BatchProxy, key, value) => { batch.add(dataOf(key), dataOf(value)) }),
      batch_del: fn('batch data', (batch: BatchProxy, key) => { batch.add(dataOf(key)) }),
      batch_clear: fn('batch', (batch: BatchProxy) => { batch.operations = [] })
    },
    async: {
      db_open: fn('db text options', async (db: Db, location: string, options: Options) =>
        await db.open(location, options) ? undefined : LOCAL),
      db_close: fn('db', (db: Db) => db.close()),
      db_put: fn('db data data options', (db: Db, key, value) => db.write([dataOf(key), dataOf(value)])),
      db_del: fn('db data options', (db: Db, key) => db.write([dataOf(key), undefined])),
      batch_do: fn('db list options', (db: Db, operations: Options[]) => db.write(operations.flatMap(itemsOf))),
      batch_write: fn('batch options', ({ db, operations }: BatchProxy) => db.write(operations)),
      db_approximate_size: onRange(calls.size),
      db_compact_range: onRange(calls.compact),
      destroy_db: onPath(calls.destroy),
      repair_db: onPath(calls.repair)
    }
  }
}

/** The addons skip an operation that they do not understand. */
function itemsOf (operation: Options): Array<ReturnType<typeof dataOf> | undefined> {
  const { type, key, value } = operation
  if (!('key' in operation)) return []
  if (type === 'del') return [dataOf(key), undefined]
  return type === 'put' && 'value' in operation ? [dataOf(key), dataOf(value)] : []
}

function classic2 (common: Common): Functions {
  return {
    ...common.sync,
    ...common.async,
    db_get: fn('db data number any', async (db: Db, key, encoding) => (await db.get([key], encoding !== UTF8))[0]),
    db_get_many: fn('db list options', classicGetMany),
    db_clear: fn('db options', classicClear),
    iterator_init: fn('db bytes options', classicIterator),
    iterator_nextv: fn('iterator number', async (iterator: IteratorProxy, count) => (await iterator.next(count))[0]),
    iterator_abort: fn('iterator', (iterator: IteratorProxy) => { iterator.isAborted = true }),
    iterator_close: fn('iterator', (iterator: IteratorProxy) => { iterator.close() })
  }
}

function classic3 (common: Common): Functions {
  const asBuffer = (flags: number): boolean => (flags & VALUE_AS_BUFFER) !== 0
  return {
    ...classic2(common),
    db_get: fn('db number data snapshot', async (db: Db, flags, key, snapshot: Snapshot) =>
      (await db.get([key], asBuffer(flags), snapshot))[0]),
    db_set_shared_buffer: fn('db bytes', (db: Db, buffer: Buffer) => { db.sharedKey = buffer }),
    db_get_sync: fn('db number dataOrLength snapshot', (db: Db, flags, key, snapshot: Snapshot) =>
      db.getSync((flags & SHARED_KEY) === 0 ? key : db.sharedKey?.subarray(0, key), asBuffer(flags), snapshot)),
    db_get_many: fn('db list options snapshot', classicGetMany),
    db_has: fn('db data any snapshot', async (db: Db, key, _, snapshot) => (await db.has([key], snapshot))[0]),
    db_has_many: fn('db list any snapshot options', async (db: Db, keys, _, snapshot, result: ArrayBuffer) => {
      const bits = new Uint32Array(result)
      for (const [i, has] of (await db.has(keys, snapshot)).entries()) if (has) Atomics.or(bits, i >>> 5, 1 << i % 32)
    }),
    db_clear: fn('db options snapshot', classicClear),
    iterator_init: fn('db bytes options snapshot', classicIterator),
    snapshot_init: fn('db', (db: Db) => new SnapshotProxy(db)),
    snapshot_close: fn('snapshot', (snapshot: SnapshotProxy) => { snapshot.close() })
  }
}

function classic1 (common: Common): Functions {
  return {
    ...common.sync,
    ...withCallbacks({
      ...common.async,
      db_get: fn('db data options', (db: Db, key, options: Options) =>
        getOrThrow(db, key, isBinary(options['valueEncoding']), { code: 'LEVEL_NOT_FOUND' })),
      db_get_many: fn('db list options', classicGetMany),
      db_clear: fn('db options', classicClear),
      iterator_close: fn('iterator', async (iterator: IteratorProxy) => { iterator.close() })
    }),
    iterator_init: fn('db options', (db: Db, options: Options) => classicIterator(db, undefined, options, undefined)),
    iterator_nextv: fn('iterator number callback', (iterator: IteratorProxy, count) => iterator.next(count))
  }
}

function leveldown (common: Common, rangeOf: (options: Options) => Range): Functions {
  return {
    ...common.sync,
    ...withCallbacks({
      ...common.async,
      db_get: fn('db data options', (db: Db, key, options: Options) =>
        getOrThrow(db, key, options['asBuffer'] !== false)),
      iterator_end: fn('iterator', async (iterator: IteratorProxy) => { iterator.close() })
    }),
    iterator_init: fn('db options', (db: Db, options: Options) => new IteratorProxy(db, {
      range: rangeOf(options),
      keys: options['keys'] !== false,
      values: options['values'] !== false,
      keyAsBuffer: options['keyAsBuffer'] !== false,
      valueAsBuffer: options['valueAsBuffer'] !== false,
      highWaterMark: options['highWaterMark']
    })),
    iterator_next: fn('iterator callback', async (iterator: IteratorProxy) => {
      const [entries, hasEnded] = await iterator.next(iterator.isAtStart ? 1 : 1000)
      // leveldown pops each key, and then its value.
      return [entries.flat().reverse(), hasEnded]
    })
  }
}

/** Gives each function a callback, which gets its result if there is one. */
function withCallbacks (functions: Functions): Functions {
  const listOf = (result: unknown): unknown => result === LOCAL ? result : result === undefined ? [] : [result]
  return Object.fromEntries(Object.entries(functions).map(([name, { signature, call }]) =>
    [name, { signature: [...signature, 'callback'], call: async (...args: unknown[]) => listOf(await call(...args)) }]))
}

function isBinary (encoding: unknown): boolean { return encoding === 'buffer' || encoding === 'view' }

async function getOrThrow (db: Db, key: unknown, asBuffer: boolean, fields?: object): Promise<unknown> {
  const [value] = await db.get([key], asBuffer)
  if (value === undefined) throw Object.assign(new Error('NotFound: '), fields)
  return value
}

function classicGetMany (db: Db, keys: unknown[], options: Options, snapshot: Snapshot): Promise<unknown> {
  return db.get(keys, isBinary(options['valueEncoding']), snapshot)
}

function classicClear (db: Db, options: Options, snapshot: Snapshot): Promise<void> {
  return db.clear(classicRange(options), snapshot)
}

function classicIterator (db: Db, state: Uint8Array | undefined, options: Options, snapshot: Snapshot): IteratorProxy {
  const [keys, values] = [options['keys'] !== false, options['values'] !== false]
  return new IteratorProxy(db, {
    // Without keys and values, the addon yields nothing.
    range: classicRange(keys || values ? options : { limit: 0 }),
    snapshot,
    keys,
    values,
    keyAsBuffer: isBinary(options['keyEncoding']),
    valueAsBuffer: isBinary(options['valueEncoding']),
    highWaterMark: options['highWaterMarkBytes'],
    state
  })
}
