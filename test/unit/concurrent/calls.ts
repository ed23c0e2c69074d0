/** The calls that are combined. Each touches only keys that contain its `id`. A name begins with the method's. */
import type { Place } from './scene.ts'
import { HOUR, VALUE_BYTES_MAX } from './scene.ts'

type Run = (at: Place, id: string, tx?: any) => unknown

export interface Family {
  /** Stores the data that the family's calls use. */
  readonly fill: (at: Place, id: string, ttlMs: number | undefined) => Promise<unknown>
  /** The calls that can be part of a transaction. */
  readonly transacted?: Record<string, Run>
  readonly others?: Record<string, Run>
}

export interface Call {
  readonly name: string
  readonly family: Family
  readonly run: Run
  readonly takesTx: boolean
  /** Whether it takes effect at one moment even without a transaction. */
  readonly isAtomic: boolean
}

export const BINARY = { keyEncoding: 'buffer', valueEncoding: 'buffer' }
const TOO_LARGE = 'x'.repeat(VALUE_BYTES_MAX + 1)
const RENEW = { ttlMs: 2 * HOUR }

export const hours = (ms: number | null): number | null => ms === null ? null : Math.round(ms / HOUR)
const binary = (id: string): Buffer => Buffer.from(`${id}\xff\0\xc3`, 'latin1')
const range = (id: string): object => ({ gte: id, lt: `${id}~` })
const put = (key: unknown, value: unknown, more?: object): object => ({ type: 'put', key, value, ...more })
const row = (id: string, end: string, more?: object): object => ({ id: id + end, team: id, mail: `${id}${end}@x`, credit: 1, ...more })
const session = (cart: number): object => ({ cookie: { originalMaxAge: null }, cart })
const payloads = (jobs: Array<{ payload: unknown }>): unknown[] => jobs.map(({ payload }) => payload)
const ownQueue = (at: Place, id: string): any => at.code.queue(at.owner, id, { attempts: 1 })

async function collect (items: AsyncIterable<unknown>): Promise<unknown[]> {
  const all = []
  for await (const item of items) all.push(item)
  return all
}

/** Loses counts unless a lock excludes other callers. */
async function countUnsafely ({ db, owner }: Place, id: string): Promise<number> {
  await owner.sync()
  const count = Number(await db.get(id) ?? 0) + 1
  await db.put(id, String(count))
  return count
}

const families: Family[] = [{
  fill: (at, id, ttlMs) => at.db.batch([put(`${id}a`, '1'), put(`${id}b`, `"${id}"`), put(binary(id), binary(id), BINARY)], { ttlMs }),
  transacted: {
    'db.get': (at, id) => at.db.get(`${id}a`),
    'db.get json': (at, id) => at.db.get(`${id}b`, { valueEncoding: 'json' }),
    'db.get hex': (at, id) => at.db.get(`${id}a`, { valueEncoding: 'hex' }),
    'db.get binary': (at, id) => at.db.get(binary(id), BINARY),
    'db.get undecodable': (at, id) => at.db.get(binary(id), { ...BINARY, valueEncoding: 'json' }),
    'db.get and overwrite the buffer': async (at, id) => {
      const bytes = await at.db.get(`${id}a`, { valueEncoding: 'view' })
      const copy = bytes && [...bytes]
      // A node's store in memory hands out the stored buffer itself.
      if (typeof at.owner.sublevel === 'function') bytes?.fill(0)
      return copy
    },
    'db.getMany': (at, id) => at.db.getMany([...'bzab'].map(end => id + end)),
    'db.getMany of 40': (at, id) => at.db.getMany(Array.from({ length: 40 }, (_, i) => id + i.toString(36))),
    'db.getMany reserved': (at, id) => at.db.getMany([Buffer.alloc(12, 0xff), binary(id)], BINARY),
    'db.has': (at, id) => at.db.has(`${id}a`),
    'db.hasMany': (at, id) => at.db.hasMany([`${id}z`, `${id}a`]),
    'db.iterator': (at, id) => at.db.iterator(range(id)).all(),
    'db.keys': (at, id) => at.db.keys({ ...range(id), reverse: true, limit: 1 }).all(),
    'db.timeLeft': async (at, id, tx) => hours(await (tx ?? at.owner).timeLeft(`${id}a`)),
    'db.put': (at, id) => at.db.put(`${id}a`, '2'),
    'db.put ttlMs': (at, id) => at.db.put(`${id}a`, '3', RENEW),
    'db.put ephemeral': (at, id) => at.db.put(`${id}e`, '4', { ephemeral: true }),
    'db.put keepTtl': (at, id) => at.db.put(`${id}a`, '5', { keepTtl: true }),
    'db.put keepTtl ttlMs': (at, id) => at.db.put(`${id}a`, '6', { keepTtl: true, ttlMs: 3 * HOUR }),
    'db.put ifAbsent': (at, id) => at.db.put(`${id}a`, '7', { ifAbsent: true }),
    'db.put ifValue': (at, id) => at.db.put(`${id}a`, '8', { ifValue: '1' }),
    'db.put ifValue keepTtl': (at, id) => at.db.put(`${id}a`, '9', { ifValue: '1', keepTtl: true }),
    'db.put ifValue binary': (at, id) => at.db.put(binary(id), Buffer.of(0xfe), { ...BINARY, ifValue: binary(id) }),
    'db.put too large': (at, id) => at.db.put(`${id}a`, TOO_LARGE),
    'db.del': (at, id) => at.db.del(`${id}a`),
    'db.del ifValue': (at, id) => at.db.del(`${id}a`, { ifValue: '1' }),
    'db.batch': (at, id) =>
      at.db.batch([put(`${id}a`, '10', { keepTtl: true }), put(`${id}c`, '3', { ifAbsent: true }), { type: 'del', key: `${id}b` }]),
    'db.clear': (at, id) => at.db.clear(range(id)),
    'db.clear limit': (at, id) => at.db.clear({ ...range(id), limit: 1 })
  },
  others: {
    'db.batch chained': (at, id) => at.db.batch().put(`${id}a`, '11').del(`${id}b`).write(RENEW),
    'db.put idempotencyKey': (at, id) => at.db.put(`${id}a`, '12', { idempotencyKey: id }),
    'db.snapshot': async (at, id) => {
      const read = (snapshot = at.db.snapshot()) => at.db.getMany([`${id}a`, `${id}b`], { snapshot }).finally(() => snapshot.close())
      // A client's snapshot ends with its node, and the manual says to take another.
      return await read().catch((error: any) => error.code === 'LEVEL_SNAPSHOT_LOST' && at.mayLoseNode() ? read() : Promise.reject(error))
    },
    'db.increment': (at, id) => at.owner.increment(`${id}a`, 100),
    'db.increment down': (at, id) => at.owner.increment(`${id}a`, -1000),
    'db.increment ttlMs': (at, id) => at.owner.increment(`${id}a`, 10_000, { ...RENEW, valueEncoding: 'json' }),
    'db.increment to the limit': (at, id) => at.owner.increment(`${id}a`, Number.MAX_SAFE_INTEGER - 50),
    'db.increment text': (at, id) => at.owner.increment(`${id}b`)
  }
}, {
  fill: (at, id, ttlMs) => at.json.batch([put(id, { id }), put(id, 'c0ffee', { sublevel: at.nested })], { ttlMs }),
  transacted: {
    'db.get sublevel': (at, id) => at.json.get(id),
    'db.get opening': (at, id) => at.opening().get(id),
    'db.getMany nested': (at, id) => at.nested.getMany([`${id}z`, id]),
    'db.values sublevel': (at, id) => at.json.values(range(id)).all(),
    'db.put ifValue sublevel': (at, id) => at.json.put(id, [2], { ifValue: { id } }),
    'db.put ifAbsent opening': (at, id) => at.opening().put(id, 3, { ifAbsent: true }),
    'db.put keepTtl nested': (at, id) => at.nested.put(id, 'beef', { keepTtl: true })
  }
}, {
  fill: (at, id, ttlMs) => Promise.all([...'ab'].map(end => at.rows.put(row(id, end), { ttlMs }))),
  transacted: {
    'rows.get': (at, id, tx) => at.rows.get(`${id}a`, { tx }),
    'rows.getMany': (at, id, tx) => at.rows.getMany([`${id}c`, `${id}a`], { tx }),
    'rows.getBy': (at, id, tx) => at.rows.getBy('byMail', `${id}a@x`, { tx }),
    'rows.find': async (at, id, tx) => (await at.rows.find('byTeam', { eq: [id], tx })).rows,
    'rows.iterate': (at, id, tx) => collect(at.rows.iterate('byTeam', { eq: [id], tx })),
    'rows.count': (at, id, tx) => at.rows.count('byTeam', { eq: [id], tx }),
    'rows.insert': (at, id, tx) => at.rows.insert(row(id, 'a', { credit: 20 }), { tx }),
    'rows.insert duplicate': (at, id, tx) => at.rows.insert(row(id, 'c', { mail: `${id}a@x` }), { tx }),
    'rows.put ttlMs': (at, id, tx) => at.rows.put(row(id, 'a', { mail: `${id}put` }), { tx, ...RENEW }),
    'rows.put too large': (at, id, tx) => at.rows.put(row(id, 'a', { mail: `${id}large`, text: TOO_LARGE }), { tx }),
    'rows.update': (at, id, tx) => at.rows.update(`${id}a`, (found: any) => { found.mail = `${id}new` }, { tx }),
    'rows.update async': (at, id, tx) => at.rows.update(`${id}a`, async (found: any) => { found.credit++ }, { tx }),
    'rows.update ttlMs': (at, id, tx) => at.rows.update(`${id}a`, (found: any) => { found.credit *= 3 }, { tx, ttlMs: 3 * HOUR }),
    'rows.upsert': (at, id, tx) => at.rows.upsert(`${id}a`, (found: any) => row(id, 'a', { credit: (found?.credit ?? 5) + 1 }), { tx }),
    'rows.del': (at, id, tx) => at.rows.del(`${id}a`, { tx }),
    'rows.putMany': (at, id, tx) => at.rows.putMany([row(id, 'b', { credit: 30 }), row(id, 'c')], { tx }),
    'rows.updateMany': (at, id, tx) => at.rows.updateMany('byTeam', { eq: [id], tx }, (found: any) => { found.credit += 7 }),
    'rows.delMany': (at, id, tx) => at.rows.delMany('byTeam', { eq: [id], tx })
  },
  others: {
    'rows.ready': at => at.rows.ready(),
    'rows.indexes': at => at.rows.indexes()
  }
}, {
  // A job has no TTL, so it is delayed and put into a group instead.
  fill: (at, id, delayMs) => at.jobs.add(id, { id, ...delayMs !== undefined && { delayMs, group: id } }),
  transacted: {
    'jobs.add': async (at, id, tx) => (await at.jobs.add(`${id}1`, { tx })).added,
    'jobs.add id': (at, id, tx) => at.jobs.add(`${id}2`, { id, tx }),
    'jobs.add group': (at, id, tx) => at.jobs.add(`${id}3`, { id: `${id}3`, group: id, priority: 3, tx }),
    'jobs.add replace': (at, id, tx) => at.jobs.add(`${id}4`, { id, replace: true, tx }),
    'jobs.cancel': (at, id, tx) => at.jobs.cancel(id, { tx }),
    'jobs.runNow': (at, id, tx) => at.jobs.runNow(id, { tx })
  },
  others: { 'jobs.get': async (at, id) => (await at.jobs.get(id))?.payload }
}, {
  async fill (at, id) {
    const own = ownQueue(at, id)
    await own.add('dies', { id })
    let worker: any
    await new Promise(resolve => { worker = own.work(() => { throw new Error('dead') }, { onError: resolve }) })
    await worker.close()
    await own.schedule('yearly', '0 0 1 7 *', 1)
  },
  transacted: {
    'jobs.schedule': (at, id, tx) => ownQueue(at, id).schedule('yearly', '0 0 1 8 *', 2, { tx }),
    'jobs.unschedule': (at, id, tx) => ownQueue(at, id).unschedule('yearly', { tx }),
    'jobs.pause': (at, id, tx) => ownQueue(at, id).pause({ tx }),
    'jobs.resume': (at, id, tx) => ownQueue(at, id).resume({ tx }),
    'jobs.revive': (at, id, tx) => ownQueue(at, id).revive(id, { tx }),
    'jobs.deleteDead': (at, id, tx) => ownQueue(at, id).deleteDead(id, { tx })
  },
  others: {
    'jobs.schedules': async (at, id) => payloads(await ownQueue(at, id).schedules()),
    'jobs.dead': async (at, id) => payloads(await ownQueue(at, id).dead()),
    'jobs.list': async (at, id) => payloads(await ownQueue(at, id).list('waiting')),
    'jobs.counts': async (at, id) => (await ownQueue(at, id).counts()).dead,
    'jobs.remove': (at, id) => ownQueue(at, id).remove()
  }
}, {
  fill: (at, id, ttlMs) => at.cache.set(id, `"${id}"`, ttlMs),
  others: {
    'cache.get': (at, id) => at.cache.get(id),
    'cache.getMany': (at, id) => at.cache.getMany([`${id}b`, id]),
    'cache.has': (at, id) => at.cache.has(id),
    'cache.hasMany': (at, id) => at.cache.hasMany([`${id}b`, id]),
    'cache.set': (at, id) => at.cache.set(id, '2', 2 * HOUR),
    'cache.set too large': (at, id) => at.cache.set(id, TOO_LARGE),
    'cache.setMany': (at, id) => at.cache.setMany([{ key: id, value: '3' }, { key: `${id}b`, value: '4', ttl: HOUR }]),
    'cache.delete': (at, id) => at.cache.delete(id),
    'cache.deleteMany': (at, id) => at.cache.deleteMany([`${id}b`, id])
  }
}, {
  fill: (at, id) => at.sessions.set(id, session(1)),
  others: {
    'sessions.get': (at, id) => at.sessions.get(id),
    'sessions.set': (at, id) => at.sessions.set(id, session(2)),
    'sessions.compareAndSet': (at, id) => at.sessions.compareAndSet(id, 'another generation', session(4)),
    'sessions.touch': (at, id) => at.sessions.touch(id, session(3)),
    'sessions.destroy': (at, id) => at.sessions.destroy(id)
  }
}, {
  fill: (at, id) => at.limits.increment(id),
  others: {
    'limits.increment': async (at, id) => (await at.limits.increment(id)).totalHits,
    'limits.get': async (at, id) => (await at.limits.get(id))?.totalHits,
    'limits.decrement': (at, id) => at.limits.decrement(id),
    'limits.resetKey': (at, id) => at.limits.resetKey(id)
  }
}, {
  fill: (at, id, ttlMs) => at.db.put(id, '5', { ttlMs }),
  others: {
    'lock.acquire': async (at, id) => {
      const lock = await at.code.acquire(at.owner, id, { queue: true })
      return await countUnsafely(at, id).finally(() => lock.release())
    },
    'lock.tryAcquire': async (at, id) => {
      const lock = await at.code.tryAcquire(at.owner, id)
      return lock && await countUnsafely(at, id).finally(() => lock.release())
    },
    'lock.runOnOne': (at, id) => at.code.runOnOne(at.owner, id, () => countUnsafely(at, id), { queue: true })
  }
}]

const notAtomic = [
  // These take several steps, or see that another call is under way.
  'db.clear', 'db.clear limit', 'rows.find', 'rows.iterate', 'rows.putMany', 'rows.updateMany', 'rows.delMany',
  'lock.tryAcquire',
  // A store checks only the last of the values that share a write: see the reference of the adapters.
  'cache.set too large'
]

export const calls: readonly Call[] = families.flatMap(family =>
  Object.entries({ ...family.transacted, ...family.others }).map(([name, run]) =>
    ({ name, family, run, takesTx: family.transacted?.[name] !== undefined, isAtomic: !notAtomic.includes(name) })))

/** Makes the methods of a place's databases call those of `tx`. */
export function inTransaction (at: Place, tx: any): Place {
  const optionsIndex: Record<string, number> = { put: 2, iterator: 0, keys: 0, values: 0, clear: 0 }
  const bind = (db: unknown): unknown => new Proxy({}, {
    get: (_, method: string) => (...args: object[]) => {
      const index = optionsIndex[method] ?? 1
      args[index] = { ...args[index], db }
      return tx[method](...args)
    }
  })
  return { ...at, db: bind(at.db), json: bind(at.json), nested: bind(at.nested), opening: () => bind(at.opening()) }
}
