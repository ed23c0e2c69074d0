/** A dump or a deletion that leaves something out says so. */
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { dump } from '../../../../lib/add-ons/archive/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { deskOf, serve, TOKEN } from '../../../support/admin.ts'
import { servedCluster } from '../../../support/served.ts'
import { cluster, tempDirectory } from '../../../support/toolkit.ts'
import { alone } from './one-node.ts'

const timeout = 60_000

async function warningsOf (...args: Parameters<typeof dump>): Promise<string[]> {
  const warnings: string[] = []
  const listener = ({ message }: Error): void => { warnings.push(/no TTLs|one sublevel/.exec(message)?.[0] ?? message) }
  process.on('warning', listener)
  for await (const line of dump(...args)) JSON.parse(line)
  await nextTurn()
  process.off('warning', listener)
  return warnings
}

test('dump() warns once if it drops TTLs, and only then', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const [sessions, users] = [db.sublevel('sessions'), db.sublevel('users')]
  await users.put('ann', '1')
  await db.put('here', '1', { ephemeral: true } as object)
  t.deepEqual(await warningsOf(replicator), [])
  for (const key of ['b', 'c']) await sessions.put(key, '1', { ttlMs: 600_000 } as object)
  const dropping = [[replicator], [db], [sessions], [db, { db: sessions, lte: 'b' }], [sessions, { gte: 'c' }]] as const
  for (const [source, range] of dropping) t.deepEqual(await warningsOf(source, range), ['no TTLs'])
  const keeping = [[db, { ttl: true }], [db, { ttl: false }], [users], [sessions, { lt: 'b' }], [sessions, { gt: 'c' }], [new MemoryLevel()]] as const
  for (const [source, range] of keeping) t.deepEqual(await warningsOf(source, range), [])

  await replicator.release()
  t.deepEqual([await warningsOf(db), await warningsOf(users)], [['no TTLs'], []], 'the database of a stopped node')
})

test('dump() of a database that is still opening warns only if it has TTLs', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  for (const [ttlMs, expected] of [[undefined, []], [600_000, []], [undefined, ['no TTLs']]] as const) {
    const { db } = Replicator(new ClassicLevel(directory))
    t.deepEqual(await warningsOf(db), expected)
    await db.put('a', '1', { ttlMs } as object)
    await db.close()
  }
})

test('an observer of one sublevel warns of a dump or a deletion beyond that', { timeout }, async (t) => {
  const { a, start } = await cluster(t)
  for (const name of ['prices', 'users']) await a.db.sublevel(name).put('1', name)
  const observer = start('o', { role: 'observer', sublevel: 'prices' })
  await observer.replicator.ready()
  await observer.replicator.sync()
  t.deepEqual(await warningsOf(observer.db), ['one sublevel'])
  t.deepEqual([await warningsOf(observer.db.sublevel('prices')), await warningsOf(a.db)], [[], []])

  const { run, folder } = await deskOf(t)
  const [member, partial] = await Promise.all([a, observer].map(({ replicator }) => serve(t, monitor(replicator, { adminToken: TOKEN }))))
  for (const [line, expected] of [
    [`dump ${member} --ttl`, [0, 0]],
    [`dump ${partial} --ttl --sublevel prices`, [0, 0]],
    [`dump ${partial} --ttl --sublevel users`, [0, 1]],
    [`dump ${partial} ${join(folder, 'all.ndjson')} --ttl`, [0, 1]],
    [`del ${partial} 1 --sublevel users --yes`, [1, 1]],
    [`del ${partial} --sublevel users --all --yes`, [1, 1]],
    [`del ${partial} --all --yes`, [0, 1]],
    [`del ${partial} --sublevel prices --all --yes`, [1, 0]]
  ] as const) {
    const { code, stderr } = await run(line)
    t.deepEqual([code, stderr.split('holds only one sublevel').length - 1], expected, `${line}: ${stderr}`)
  }
  const reply = await fetch(`http://${partial}/admin/clear?reply=json`, { method: 'POST', headers: { 'quorum-level-token': TOKEN }, body: '{"all":true}' })
  t.match(await reply.text(), /"deleted":0,"warning":".*holds only one sublevel/)
})

test("dump() does not warn of the TTL of a client's receipt", { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  await client().put('colour', 'red')
  await a.replicator.sync()
  const ranges = [{}, { gte: 'a' }, { lt: Buffer.alloc(9, 0xff), keyEncoding: 'buffer' }]
  for (const range of ranges) t.deepEqual(await warningsOf(a.db, range), [])
  await a.replicator.release()
  for (const range of ranges) t.deepEqual(await warningsOf(a.db, range), [], 'the database of a stopped node')
})
