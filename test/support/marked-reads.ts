/** Collections in which exactly one item has a mark, and the public reads that return several of their items. */
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'
import { dump } from '../../lib/add-ons/archive/index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'

export interface Read {
  readonly name: string
  /** Resolves with the number of marks, or with a result whose JSON contains them. */
  run (object: any, owner: any): Promise<unknown>
  /** The most items for which the reference promises one state. */
  readonly itemsMax?: number
  readonly needsSnapshots?: boolean
  readonly needsReplicator?: boolean
  /** What the reference promises beyond 4 MiB, if that is less. */
  readonly ifLarge?: 'needs snapshots' | 'mixes states'
}

export interface Collection {
  open (owner: any): any
  /** Writes these items atomically. Only `marked` gets the mark. */
  write (object: any, owner: any, ids: readonly string[], marked: string): Promise<unknown>
  readonly reads: readonly Read[]
  readonly needsMember?: boolean
}

export interface Contents {
  readonly ids: readonly string[]
  readonly padding: string
  /** Calls a route of the member's HTTP API. */
  readonly post: (route: string, body: object) => Promise<string>
}

export function marksIn (result: unknown): number {
  if (typeof result === 'number') return result
  return JSON.stringify(result, (name, value) => name === 'padding' ? undefined : value).split('MARK').length - 1
}

const stateOf = (isMarked: boolean): string => isMarked ? 'MARK' : 'none'
const countPresent = (values: unknown[]): number => values.filter(Boolean).length

async function collect (items: AsyncIterable<unknown>): Promise<unknown[]> {
  const all: unknown[] = []
  for await (const item of items) all.push(item)
  return all
}

/** Adds up a numeric field over all objects of an HTTP response. */
function sumOf (field: string, response: string): number {
  return [...response.matchAll(new RegExp(`"${field}":(\\d+)`, 'g'))].reduce((sum, match) => sum + Number(match[1]), 0)
}

async function readFromSnapshot (replicator: any, db: any, keys: readonly string[]): Promise<unknown> {
  const snapshot = await replicator.consistentSnapshot()
  try {
    return [await db.get(keys[0], { snapshot }), await db.values({ gt: keys[0], snapshot }).all()]
  } finally {
    await snapshot.close()
  }
}

/** Returns the values that result from applying a feed from its start to its end. */
async function replayFeed (db: any, owner: any): Promise<unknown> {
  const values = new Map<string, unknown>()
  for await (const { entries = [], changes = [] } of owner.changes({ db, live: false })) {
    for (const [key, value] of entries) values.set(key, value)
    for (const { key, value } of changes) values.set(key, value)
  }
  return [...values.values()]
}

function inTransaction (write: (object: any, tx: any, id: string, isMarked: boolean) => unknown): Collection['write'] {
  return (object, owner, ids, marked) =>
    owner.transaction((tx: any) => Promise.all(ids.map(id => write(object, tx, id, id === marked))))
}

/** The marked item also has a second key, for the reads that return no values. */
function keys ({ ids, padding, post }: Contents): Collection {
  return {
    open: owner => (owner.db ?? owner).sublevel('items'),
    write: inTransaction((db, tx, id, isMarked) => tx.batch([
      { type: 'put', key: id, value: stateOf(isMarked) + padding },
      isMarked ? { type: 'put', key: `${id}+`, value: '' } : { type: 'del', key: `${id}+` }
    ], { db })),
    reads: [
      { name: 'getMany', run: db => db.getMany(ids) },
      { name: 'hasMany', run: async db => countPresent(await db.hasMany(ids.map(id => `${id}+`))) },
      { name: 'iterator', run: db => db.iterator().all() },
      { name: 'values', run: db => collect(db.values({ reverse: true })) },
      { name: 'keys', run: async db => (await db.keys().all()).length - ids.length },
      { name: 'dump', run: db => collect(dump(db, { ttl: false })) },
      { name: 'changes', run: replayFeed },
      {
        name: 'consistentSnapshot',
        run: (db, owner) => readFromSnapshot(owner, db, ids),
        needsSnapshots: true,
        needsReplicator: true
      },
      {
        name: 'getMany and iterator of a transaction',
        run: (db, owner) => owner.transaction(async (tx: any) =>
          [await tx.getMany(ids.slice(0, 2), { db }), await tx.iterator({ db, gt: ids[1] }).all()])
      },
      { name: 'HTTP snapshot', run: () => post('snapshot', { sublevels: ['items'] }) },
      { name: 'HTTP get', run: () => post('get', { sublevel: 'items', keys: ids }) },
      { name: 'HTTP scan', run: () => post('scan', { sublevel: 'items' }) }
    ]
  }
}

function rows ({ ids, padding, post }: Contents): Collection {
  const limit = 2000
  const filter = ({ state }: { state: string }): boolean => state === 'MARK'
  const filtered = { itemsMax: 100, ifLarge: 'needs snapshots' } as const
  const scanned = { itemsMax: 100, ifLarge: 'mixes states' } as const
  // A query over moving rows is repeated in a transaction, which takes long in a large table.
  const indexes = ['primary', 'byGroup', ...ids.length <= 100 && padding === '' ? ['byState'] : []]
  const request = { table: 'items', index: 'byGroup' }
  return {
    // A row keeps its place in `byGroup`, and moves in `byState`.
    open: owner => table(owner, 'items', { key: ['id'], indexes: { byGroup: ['group'], byState: ['state'] } }),
    write: inTransaction((items, tx, id, isMarked) =>
      items.put({ id, group: 1, state: stateOf(isMarked), padding }, { tx })),
    reads: [
      { name: 'getMany', run: items => items.getMany(ids) },
      { name: 'count', run: items => items.count('byState', { eq: ['MARK'] }) },
      ...indexes.flatMap((index): Read[] => [
        { name: `find ${index}`, run: items => items.find(index, { limit }) },
        {
          name: `filtered find ${index}`,
          run: items => items.find(index, { limit, filter }),
          ...filtered,
          itemsMax: 1000
        },
        { name: `filtered find ${index}, limit 2`, run: items => items.find(index, { limit: 2, filter }), ...filtered },
        { name: `filtered count ${index}`, run: items => items.count(index, { filter }), ...scanned },
        { name: `iterate ${index}`, run: items => collect(items.iterate(index, { limit: 100 })), ...scanned }
      ]),
      {
        name: 'iterate with tx',
        run: (items, owner) => owner.transaction((tx: any) => collect(items.iterate('byGroup', { tx })))
      },
      {
        name: 'filtered count with tx',
        run: (items, owner) => owner.transaction((tx: any) => items.count('byGroup', { filter, tx }))
      },
      { name: 'HTTP find', run: () => post('find', { ...request, all: true }), needsSnapshots: true },
      { name: 'HTTP search', run: () => post('find', { ...request, contains: 'mark' }), needsSnapshots: true }
    ]
  }
}

/**
 * The marked index is being built, and has scanned one row. No call changes two builds at once, so this writes their
 * records as spec/tables.md describes them.
 */
function indexes ({ ids, post }: Contents): Collection {
  return {
    open: owner => table(owner, 'items', { key: ['id'] }),
    write: (_items, owner, _some, marked) => owner.transaction((tx: any) => {
      const indexes = ids.map((name, id) => ({ id, name, fields: [name], unique: false, ready: name !== marked }))
      const definitions = { format: 1, key: ['id'], nextId: ids.length, indexes, dropped: [] }
      tx.put('!items.table!definitions', JSON.stringify(definitions))
      for (const { id, ready } of indexes) {
        if (ready) tx.del(`!items.table!build/${id}`)
        else tx.put(`!items.table!build/${id}`, JSON.stringify({ after: 'a', rows: 1 }))
      }
    }),
    reads: [
      { name: 'indexes', run: async items => countPresent((await items.indexes()).map(({ rows }: any) => rows)) },
      { name: 'HTTP tables', run: async () => sumOf('rows', await post('tables', {})), needsSnapshots: true }
    ]
  }
}

/** The first job changes its priority with its mark, so it moves between two ranges that are read separately. */
function jobs ({ ids, padding, post }: Contents): Collection {
  return {
    open: owner => queue(owner, 'items'),
    write: inTransaction(async (items, tx, id, isMarked) => {
      await items.cancel(id, { tx })
      await items.add(stateOf(isMarked) + padding, { id, tx, priority: isMarked && id === ids[0] ? 1 : 0 })
    }),
    reads: [
      { name: 'list', run: items => items.list('waiting', { limit: 1000 }), itemsMax: 1000 },
      { name: 'counts', run: async items => (await items.counts()).waiting - ids.length + 1 },
      { name: 'HTTP counts', run: async () => sumOf('waiting', await post('counts', {})) - ids.length + 1 },
      { name: 'HTTP queues', run: async () => sumOf('waiting', await post('queues', {})) - ids.length + 1 }
    ]
  }
}

/** No call changes two such jobs at once, so this writes their records as spec/queues.md describes them. */
function startedJobs ({ padding }: Contents): Collection {
  return {
    open: owner => queue(owner, 'items'),
    write: inTransaction((_items, tx, id, isMarked) => {
      const job = { id, payload: stateOf(isMarked) + padding, attempts: 1 }
      tx.put(`!items!!running!worker/${id}`, JSON.stringify(job))
      tx.put(`!items!!done!${id}`, JSON.stringify({ ...job, doneAt: 1 }))
      tx.put(`!items!!dead!${id}`, JSON.stringify({ ...job, diedAt: 1 }))
    }),
    reads: [
      { name: 'dead', run: items => items.dead({ limit: 1000 }), itemsMax: 1000 },
      ...['running', 'done', 'dead'].map((state): Read =>
        ({ name: `list ${state}`, run: items => items.list(state, { limit: 1000 }), itemsMax: 1000 }))
    ]
  }
}

function schedules ({ padding }: Contents): Collection {
  return {
    open: owner => queue(owner, 'items'),
    write: inTransaction((items, tx, id, isMarked) =>
      items.schedule(id, '0 3 * * *', stateOf(isMarked) + padding, { tx })),
    reads: [{ name: 'schedules', run: items => items.schedules() }]
  }
}

/** The marked session is the one that is missing. */
function sessions ({ ids, padding }: Contents): Collection {
  return {
    open: owner => new SessionStore(owner),
    write: inTransaction(({ db }, tx, id, isMarked) =>
      isMarked ? tx.del(id, { db }) : tx.put(id, JSON.stringify({ cookie: {}, padding }), { db })),
    reads: [
      { name: 'all', run: async store => ids.length - Object.keys(await store.all()).length },
      { name: 'length', run: async store => ids.length - await store.length() }
    ]
  }
}

/** The marked value is the one that has expired. */
function cachedValues ({ ids, padding }: Contents): Collection {
  return {
    open: owner => new KeyvStore(owner),
    write: (store, _owner, some, marked) => store.setMany(some.map(key =>
      ({ key, value: JSON.stringify({ value: padding, ...key === marked && { expires: 1 } }) }))),
    reads: [
      { name: 'getMany', run: async store => ids.length - countPresent(await store.getMany(ids)) },
      { name: 'hasMany', run: async store => ids.length - countPresent(await store.hasMany(ids)) },
      { name: 'iterator', run: async store => ids.length - (await collect(store.iterator())).length }
    ]
  }
}

/**
 * The marked writer of a counter has the subtotal 1, and the marked element of a set is missing. Their methods take no
 * transaction, so this writes their keys as spec/exchange.md describes them.
 */
function countersAndSets ({ ids }: Contents): Collection {
  let sync: ReturnType<typeof exchange> | undefined
  return {
    needsMember: true,
    open (owner) {
      sync ??= exchange(owner, { db: owner.db })
      return { counters: sync.counters(owner.db.sublevel('counters')), sets: sync.sets(owner.db.sublevel('sets')) }
    },
    write: inTransaction((_types, tx, id, isMarked) => {
      tx.put(`!counters!"items"${id}`, isMarked ? '1' : '0')
      if (isMarked) tx.del(`!sets!"items""${id}"`)
      else tx.put(`!sets!"items""${id}"`, '1')
    }),
    reads: [
      { name: 'get of a counter', run: ({ counters }) => counters.get('items') },
      { name: 'values of a set', run: async ({ sets }) => ids.length - (await sets.values('items')).length }
    ]
  }
}

export const collections =
  { keys, rows, indexes, jobs, startedJobs, schedules, sessions, cachedValues, countersAndSets }
