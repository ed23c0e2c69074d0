import type { AbstractIterator, AbstractLevel } from 'abstract-level'
import type { SimLevel, SimMachine } from '../../../lib/tools/sim/index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import type { WriteOptions } from '../../../lib/database/write-options.ts'
import type { Change, KeyRange } from '../../support/check/history.ts'
import { isObserver } from './observers.ts'
import { BEYOND, PREFIX, SUBLEVEL } from './parts.ts'

export type Request =
  | { kind: 'put', key: string, value: string }
  | { kind: 'del', key: string }
  | { kind: 'batch', changes: Change[] }
  | { kind: 'clear', range: KeyRange }
  | { kind: 'get', key: string }
  | { kind: 'getMany', keys: string[] }
  | { kind: 'has', keys: string[] }
  | { kind: 'range', range: KeyRange }
  /** On observers only. */
  | { kind: 'sync' }
  /** Of one state: on observers a consistent one. */
  | { kind: 'snapshot', keys: string[], range: KeyRange }
  /** What this node has, by `getSync()`. */
  | { kind: 'local', key: string }

type Entries = Array<[string, string]>
type Level = Pick<AbstractLevel<Uint8Array, string, string>, 'put' | 'del' | 'get' | 'has'>

/** What a call is made with. */
export interface CallOptions {
  /** Decides in which of several ways that come to the same the database is asked. */
  readonly random: Random
  /** The same for ways that came later; null: not at all. */
  readonly ways: Random | null
  readonly idempotencyKey: string | undefined
  /** The TTL of a single put. Batches give none, so they remove it again. */
  readonly ttlMs?: number | undefined
}

/** Asks the database of a machine for what a client wants of it. */
export async function send (machine: SimMachine, request: Request, call: CallOptions): Promise<unknown> {
  const { db } = machine
  const { random, ways, idempotencyKey } = call
  const options = { idempotencyKey }
  switch (request.kind) {
    case 'put': {
      const { level, key } = placeOf(db, request.key, ways)
      return await level.put(key, request.value, { ...options, ttlMs: call.ttlMs })
    }
    case 'del': {
      const { level, key } = placeOf(db, request.key, ways)
      return await level.del(key, options)
    }
    case 'batch': {
      if (random.chance(0.3)) return await chained(db, request.changes, options)
      const sublevel = ways?.chance(0.5) === true ? db.sublevel(SUBLEVEL) : null
      const operations = request.changes.map(change => sublevel !== null && change.key.startsWith(PREFIX)
        ? { ...operation({ ...change, key: within(change.key) }), sublevel }
        : operation(change))
      return await db.batch(operations as never, options)
    }
    case 'clear': {
      const { range } = request
      // It deletes what it sees.
      if (isObserver(machine) || machine.options.reads === 'local') await synced(machine)
      const isInSublevel = isPart(range) && ways?.chance(0.5) === true
      return await (isInSublevel ? db.sublevel(SUBLEVEL).clear(withoutBounds(range)) : db.clear(range))
    }
    case 'get': {
      const { level, key } = placeOf(db, request.key, ways)
      return await level.get(key) ?? null
    }
    case 'getMany': return (await db.getMany(request.keys)).map(value => value ?? null)
    case 'has': {
      if (request.keys.length > 1) return await db.hasMany(request.keys)
      const { level, key } = placeOf(db, request.keys[0] as string, ways)
      return [await level.has(key)]
    }
    case 'range': {
      if (random.chance(0.7)) return await readRange(db, request.range, ways)
      const snapshot = await machine.replicator.consistentSnapshot()
      try {
        return await db.iterator({ ...request.range, snapshot } as never).all()
      } finally {
        await snapshot.close()
      }
    }
    case 'snapshot': return await readSnapshot(db, request, db.snapshot())
    case 'local': return db.getSync(request.key) ?? null
    default: throw new TypeError(`${request.kind} is for observers`)
  }
}

/** Both from one state. */
export async function readSnapshot (
  db: SimLevel,
  { keys, range }: Request & { kind: 'snapshot' },
  snapshot: { close: () => Promise<void> }
): Promise<unknown[]> {
  try {
    const many = await db.getMany(keys, { snapshot } as never) as Array<string | undefined>
    return [many.map(value => value ?? null), await db.iterator({ ...range, snapshot } as never).all()]
  } finally {
    await snapshot.close()
  }
}

/** Iterators read in part, that seek where others have a bound, and those of sublevels, come to the same. */
async function readRange (db: SimLevel, range: KeyRange, ways: Random | null): Promise<Entries> {
  if (ways === null || ways.chance(0.5)) return await db.iterator(range).all()
  if (isPart(range)) {
    const entries = await db.sublevel(SUBLEVEL).iterator(withoutBounds(range)).all()
    return entries.map(([key, value]) => [PREFIX + key, value])
  }
  const { limit = Infinity, ...bounds } = range
  const start = range.reverse === true ? 'lte' : 'gte'
  const { [start]: target, ...rest } = bounds
  const seeks = target !== undefined && ways.chance(0.5)
  const iterator = db.iterator(seeks ? rest : bounds)
  try {
    // It has been somewhere else.
    if (seeks && ways.chance(0.3)) await iterator.next()
    if (seeks) iterator.seek(target)
    const entries: Entries = []
    while (entries.length < limit) {
      const found = await nextOf(iterator, Math.min(1 + ways.below(3), limit - entries.length))
      if (found.length === 0) break
      entries.push(...found)
    }
    return entries
  } finally {
    await iterator.close()
  }
}

async function nextOf (iterator: AbstractIterator<SimLevel, string, string>, count: number): Promise<Entries> {
  if (count > 1) return await iterator.nextv(count)
  const entry = await iterator.next()
  return entry === undefined ? [] : [entry]
}

async function synced (machine: SimMachine): Promise<void> {
  try {
    await machine.replicator.sync()
  } catch (error) {
    throw Object.assign(error as Error, { outcome: 'aborted' })
  }
}

async function chained (db: SimLevel, changes: readonly Change[], options: WriteOptions): Promise<void> {
  const batch = db.batch()
  for (const { key, value } of changes) {
    if (value === null) batch.del(key)
    else batch.put(key, value)
  }
  await batch.write(options)
}

type Operation = { type: 'put', key: string, value: string } | { type: 'del', key: string }

function operation ({ key, value }: Change): Operation {
  return value === null ? { type: 'del', key } : { type: 'put', key, value }
}

/** Where a key is asked for, and what it is called there: in the database, or in its sublevel. */
function placeOf (db: SimLevel, key: string, ways: Random | null): { level: Level, key: string } {
  const isInSublevel = ways !== null && key.startsWith(PREFIX) && ways.chance(0.5)
  return isInSublevel ? { level: db.sublevel(SUBLEVEL), key: within(key) } : { level: db, key }
}

/** As it is called in its sublevel. */
function within (key: string): string {
  return key.slice(PREFIX.length)
}

/** All that is in the sublevel. */
function isPart ({ gte, lt }: KeyRange): boolean {
  return gte === PREFIX && lt === BEYOND
}

function withoutBounds ({ gte, lt, ...range }: KeyRange): KeyRange {
  return range
}
