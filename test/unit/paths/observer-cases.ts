/** The writes that an observer makes right after another writer's, which it has not received yet. */
import type { Place } from './transaction-site.ts'

export interface Case {
  /** The object and its method, such as `table.del`. */
  readonly method: string
  /** Makes the state that the observer has. */
  readonly known: (place: Place) => Promise<unknown>
  /** The write that it lacks. */
  readonly missed: (place: Place) => Promise<unknown>
  /** `options` is empty, or has `tx`. */
  readonly call: (place: Place, options: any) => Promise<unknown>
  readonly tx: 'never' | 'optional' | 'always'
}

type Calls = Record<string, Case['call']>

const casesOf = (object: string, tx: Case['tx'], scene: Pick<Case, 'known' | 'missed'>, calls: Calls): Case[] =>
  Object.entries(calls).map(([method, call]) => ({ method: `${object}.${method}`, tx, call, ...scene }))

/** Something has appeared, or has gone, and the observer does not know. */
const bothWays = (add: Case['missed'], remove: Case['missed']): Array<Pick<Case, 'known' | 'missed'>> =>
  [{ known: remove, missed: add }, { known: add, missed: remove }]

const ROW = { id: 1, owner: 'ann', rank: 0, email: 'e' }
const CRON = '0 0 29 2 *'

const keyCases = bothWays(p => p.db.put('k0', 'text'), p => p.db.del('k0')).flatMap(scene => [
  ...[{}, { ifAbsent: true }, { ifValue: 'text' }].flatMap(condition => {
    const writes = (on: (place: Place, options: any) => any): Calls => ({
      put: (p, o) => on(p, o).put('k0', 'mine', condition),
      del: (p, o) => on(p, o).del('k0', condition),
      batch: (p, o) => on(p, o).batch([{ type: 'put', key: 'k0', value: 'mine', ...condition }])
    })
    return [
      ...casesOf('db', 'never', scene, writes(p => p.db)),
      ...casesOf('replicator', 'never', scene, writes(p => p.owner)),
      ...casesOf('tx', 'always', scene, writes((_, { tx }) => tx))
    ]
  }),
  ...casesOf('db', 'never', scene, {
    put: p => p.db.put('k0', 'mine', { ifAbsent: true, idempotencyKey: String(scene.missed) }),
    batch: p => p.db.batch().put('k0', 'mine', { ifAbsent: true }).write(),
    // A plain clear() deletes the keys that its node has, so the manual says to sync first.
    clear: p => p.owner.sync().then(() => p.db.clear({ gte: 'k', lt: 'l' }))
  }),
  ...casesOf('tx', 'always', scene, { clear: (_, { tx }) => tx.clear({ gte: 'k', lt: 'l' }) }),
  ...casesOf('replicator', 'never', scene, { increment: p => p.owner.increment('k0') })
])

const removeRows = (p: Place): Promise<unknown> => p.rows.delMany('primary', {})
const tableCases = [
  ...bothWays(p => removeRows(p).then(() => p.rows.put(ROW)), removeRows).flatMap(scene => [
    ...casesOf('table', 'optional', scene, {
      insert: (p, o) => p.rows.insert(ROW, o),
      put: (p, o) => p.rows.put({ ...ROW, id: 2 }, o),
      putMany: (p, o) => p.rows.putMany([{ ...ROW, id: 2 }], o),
      update: (p, o) => p.rows.update(1, (row: any) => { row.rank++ }, o),
      upsert: (p, o) => p.rows.upsert(2, () => ({ ...ROW, id: 2 }), o),
      del: (p, o) => p.rows.del(1, o),
      updateMany: (p, o) => p.rows.updateMany('byOwner', { eq: ['ann'], ...o }, (row: any) => { row.rank++ }),
      delMany: (p, o) => p.rows.delMany('byOwner', { eq: ['ann'], ...o })
    }),
    // These share a transaction.
    ...casesOf('table', 'never', scene, { del: p => Promise.all([1, 2, 3].map(id => p.rows.del(id))) })
  ]),
  ...casesOf('table', 'never', { known: p => p.rows.drop('byOwner'), missed: p => p.rows.ready() }, {
    drop: p => p.rows.drop('byOwner').finally(() => p.rows.ready())
  })
]

const addJob = (p: Place): Promise<unknown> => p.jobs.add(1, { id: 'job0', delayMs: 1e9 })
const emptyQueue = async ({ jobs }: Place): Promise<void> => {
  for (const { id } of await jobs.list('waiting')) await jobs.cancel(id)
  for (const { id } of await jobs.list('dead')) await jobs.deleteDead(id)
  await jobs.unschedule('leap')
  await jobs.resume()
}
const addDead = (p: Place): Promise<void> => emptyQueue(p).then(() => p.addDead(['dead0']))
const schedule = (p: Place, options = {}): Promise<void> => p.jobs.schedule('leap', CRON, 1, options)

const queueCases = [
  ...bothWays(addJob, emptyQueue).flatMap(scene => [
    ...casesOf('queue', 'optional', scene, {
      add: (p, o) => p.jobs.add(2, { id: 'job0', ...o }),
      cancel: (p, o) => p.jobs.cancel('job0', o),
      runNow: (p, o) => p.jobs.runNow('job0', o)
    }),
    ...casesOf('queue', 'optional', scene, { add: (p, o) => p.jobs.add(2, { id: 'job0', group: 'g', ...o }) }),
    ...casesOf('queue', 'never', scene, { remove: p => p.jobs.remove() })
  ]),
  ...bothWays(schedule, emptyQueue).flatMap(scene =>
    casesOf('queue', 'optional', scene, { schedule, unschedule: (p, o) => p.jobs.unschedule('leap', o) })),
  ...bothWays(p => p.jobs.pause(), emptyQueue).flatMap(scene =>
    casesOf('queue', 'optional', scene, { pause: (p, o) => p.jobs.pause(o), resume: (p, o) => p.jobs.resume(o) })),
  ...bothWays(addDead, emptyQueue).flatMap(scene => casesOf('queue', 'optional', scene, {
    revive: (p, o) => p.jobs.revive('dead0', o), deleteDead: (p, o) => p.jobs.deleteDead('dead0', o)
  }))
]

export const cases: readonly Case[] = [...keyCases, ...tableCases, ...queueCases]

const reads = ['get', 'getMany', 'has', 'hasMany', 'iterator', 'keys', 'values']

/** The methods that are no write of data, or that run a function whose writes have cases. */
export const withoutCase = {
  db: [
    ...reads, 'attachResource', 'close', 'defer', 'deferAsync', 'detachResource', 'getSync', 'keyEncoding', 'open', 'prefixKey',
    'snapshot', 'sublevel', 'valueEncoding'
  ],
  replicator: [
    'acknowledgeDamage', 'addPeer', 'beforeClose', 'changes', 'close', 'consistentSnapshot', 'createServer', 'digest', 'erase',
    'leave', 'lineage', 'listen', 'log', 'outcome', 'owning', 'ready', 'recover', 'release', 'removePeer', 'scrub', 'stats',
    'sync', 'task', 'timeLeft', 'trace', 'transaction'
  ],
  tx: [...reads, 'close', 'finish', 'settled', 'timeLeft'],
  // ready() and check() work offline, on the observer's own state.
  table: ['check', 'count', 'find', 'get', 'getBy', 'getMany', 'indexes', 'iterate', 'keyOf', 'range', 'ready'],
  queue: ['counts', 'dead', 'get', 'list', 'schedules', 'work']
}
