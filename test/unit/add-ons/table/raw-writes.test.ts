/** A mutator's own `tx`, and the command `put`, refuse the rows of an indexed table. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { servedCluster } from '../../../support/served.ts'
import { startTableApi } from '../../../support/table-api.ts'
import { defer, eventually } from '../../../support/toolkit.ts'
import { secret, url } from '../live/support.ts'
import { byEmail, clean, json, timeout } from './support.ts'

const mutators = {
  put (tx: any, key: string) { tx.put(key, { id: 'eve', email: 'a' }) },
  del (tx: any, key: string) { tx.del(key) }
}

/** Puts and deletes the key through a stream of this range. Resolves with the messages of the server's errors. */
async function mutate (t: Test, owner: any, app: any, range: object, key: string): Promise<string[]> {
  const errors: string[] = []
  const streams = live(owner, { secret, devices: app.sublevel('devices'), onError: ({ message }) => { errors.push(message) } })
  const fetch = (url: any, init: any) => streams.response(new Request(url, init), { user: 'eve', mutators, ...range } as any)
  const copy: any = await mirror(new MemoryLevel(json), url, { user: 'eve', mutators, fetch })
  defer(t, () => copy.close())
  await copy.sync()
  await copy.mutate('put', key)
  await copy.mutate('del', key)
  await eventually(async () => (await copy.outbox()).pending.length === 0)
  t.equal((await copy.outbox()).rejected.length, errors.length)
  return errors
}

test("a mutator's tx refuses the rows of an indexed table, whoever has declared it", { timeout }, async (t) => {
  const { a, b, client, start } = await servedCluster(t)
  const declare = (name: string, indexes = {}) => table(b.replicator, b.db.sublevel('app', json).sublevel(name, json), { key: ['id'], indexes })
  const users = declare('users', { byEmail })
  await users.insert({ id: 'ann', email: 'a' })
  await declare('notes').ready()
  const remote = client()
  const observer = start('o', { role: 'observer', minConsensus: undefined, sublevel: 'app' })
  await observer.replicator.sync()
  for (const [owner, db] of [[a.replicator, a.db], [remote, remote], [observer.replicator, observer.db]] as any) {
    const app = db.sublevel('app', json)
    const refusals = [
      ...await mutate(t, owner, app, { db: app.sublevel('users', json) }, 'ann'),
      ...await mutate(t, owner, app, { db: app, gte: '!users!', lt: '!users"' }, '!users!ann')
    ]
    t.deepEqual(refusals.map(message => /table 'app\/users'.*server\.tx/.test(message)), Array(4).fill(true))
    t.deepEqual(await mutate(t, owner, app, { db: app.sublevel('notes', json) }, 'eve'), [], 'a table without indexes')
    t.deepEqual(await mutate(t, owner, app, { db: app, gte: 'a' }, 'eve'), [], 'plain keys')
  }
  t.deepEqual([await users.get('ann'), await users.check()], [{ id: 'ann', email: 'a' }, { rows: 1, ...clean }])
})

test('the command put refuses the rows of an indexed table', { timeout }, async (t) => {
  const { create, run, node } = await startTableApi(t)
  const users = await create('users', { indexes: { byEmail } }, [])
  await create('notes', {}, [])
  for (const key of ['bob --sublevel users', '!users!bob']) {
    const { code, stderr } = await run(`put ${node} ${key} {"id":"bob"} --yes`)
    t.deepEqual([code, /table 'users'.*command rows/.test(stderr), await users.get('bob')], [2, true, undefined])
  }
  t.equal((await run(`put ${node} bob {"id":"bob"} --sublevel notes --yes`)).code, 0)
})
