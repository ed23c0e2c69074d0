/** A dump keeps TTLs, whatever it reads, and refuses to leave keys out. */
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, dump, load, restore } from '../../../../lib/add-ons/archive/index.ts'
import { runActive } from '../../../../lib/add-ons/lock/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { deskOf, serve, startNode, TOKEN } from '../../../support/admin.ts'
import { servedCluster } from '../../../support/served.ts'
import { cluster, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone } from './one-node.ts'

const timeout = 60_000
const HOUR = 3_600_000
const EXPECTED = ['!s!token 2', 'permanent', 'token 1']

/** Each key, with its TTL in hours. */
function hoursIn (lines: string): string[] {
  return lines.trim().split('\n').map(line => JSON.parse(line))
    .map(({ key, ttlMs }) => ttlMs === undefined ? key : `${key} ${Math.round(ttlMs / HOUR)}`)
}

async function fill (db: any): Promise<void> {
  await db.put('token', 'a', { ttlMs: HOUR })
  await db.put('permanent', 'b')
  await db.sublevel('s').put('token', 'c', { ttlMs: 2 * HOUR })
}

test('a dump of a node, an observer and a client has the TTLs, even of the last write', { timeout }, async (t) => {
  const { a, b, start, client } = await servedCluster(t)
  const observer = start('o', { role: 'observer', minConsensus: undefined })
  const remote = client()
  await fill(a.db)
  await observer.replicator.sync()
  for (const source of [a.replicator, a.db, b.db, observer.replicator, remote]) {
    t.deepEqual(hoursIn(await text(dump(source))), EXPECTED)
    t.deepEqual(hoursIn(await text(dump(source, { ttl: false }))), ['!s!token', 'permanent', 'token'])
  }
  for (const source of [a.db, b.db, remote]) {
    const writes = Array.from({ length: 50 }, async (_, i) => {
      await (source as any).put(`z${i}`, '', { ttlMs: HOUR })
      return hoursIn(await text(dump(source, { gte: 'z' })))
    })
    t.deepEqual((await Promise.all(writes)).flat().filter(line => !line.endsWith(' 1')), [], 'under writes')
    await source.clear({ gte: 'z' })
  }
  await a.db.put('zz', '', { ephemeral: true } as object)
  t.equal(JSON.parse(await text(dump(a.db, { gte: 'zz' }))).ttlMs, 15_000, 'an ephemeral key lasts for one lease')
})

test("a dump of a term's database has the TTLs", { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  await fill(a.db)
  for (const holder of [a.replicator, client()]) {
    await runActive(holder, 'dumper', async (_signal, term) => {
      const db = term.open()
      t.deepEqual(hoursIn(await text(dump(db))), EXPECTED)
      t.deepEqual(hoursIn(await text(dump(db.sublevel('s')))), ['token 2'])
    })
  }
})

test("a client's dump is one snapshot, and asks for no TTL by itself", { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const keys = Array.from({ length: 3000 }, (_, i) => `key ${1000 + i}`)
  await a.db.batch(keys.map((key, i) => ({ type: 'put', key, value: '', ...i % 2 === 1 && { ttlMs: HOUR } })))
  const remote = Object.assign(client(), { timeLeft: () => { throw new Error('one call per key') } })
  let lines = ''
  for await (const line of dump(remote)) {
    if (lines === '') await a.db.clear()
    lines += line
  }
  t.deepEqual(hoursIn(lines), keys.map((key, i) => i % 2 === 1 ? `${key} 1` : key))
})

test('a key that expires during a dump is not made permanent, with or without snapshots', { timeout }, async (t) => {
  for (const explicitSnapshots of [true, false]) {
    const db = new MemoryLevel()
    Object.assign(db.supports, { explicitSnapshots })
    const replicator = Replicator(db)
    t.teardown(() => db.close())
    await db.batch(Array.from({ length: 3000 }, (_, i) => ({ type: 'put', key: `a${i}`, value: '' })))
    await replicator.put('token', 'x', { ttlMs: 1000 })
    let last = ''
    for await (const line of dump(replicator)) {
      if (last === '') await eventually(async () => !await db.has('token'))
      last = line
    }
    t.match(last, /^{"key":"a999"|"ttlMs":\d+}/)
  }
})

test('a dump of a directory has the TTLs of its node, of a sublevel, or of a restore', { timeout }, async (t) => {
  const [root, { run }] = await Promise.all([tempDirectory(t), deskOf(t)])
  const source = alone(t)
  const folder = new MemoryFolder()
  await fill(source.db)
  await archive(source.replicator, folder).close()
  const makers: Record<string, (db: ClassicLevel) => Promise<string>> = {
    async node (db) { return await fill(Replicator(db).db).then(() => '') },
    async sublevel (db) { return await fill(Replicator(db.sublevel(['x', 'y'])).db).then(() => '!x!!y!') },
    async restored (into) { return await restore({ folder, into }).then(() => '') }
  }
  for (const [name, make] of Object.entries(makers)) {
    const [directory, first] = [join(root, name), new ClassicLevel(join(root, name))]
    const prefix = await make(first)
    await first.close()
    const expected = EXPECTED.map(line => prefix + line)
    t.deepEqual(hoursIn((await run(`dump ${directory}`)).stdout), expected, `the command: ${name}`)
    t.doesNotMatch((await run(`dump ${directory} --without-ttl`)).stdout, /ttlMs/)
    const db = new ClassicLevel(directory)
    t.deepEqual(hoursIn(await text(dump(prefix === '' ? db : db.sublevel(['x', 'y'])))), EXPECTED, `dump(): ${name}`)
    await db.close()
  }
})

test('a load keeps TTLs, counted from its start, or refuses them', { timeout }, async (t) => {
  const [{ db, replicator, node }, { pipe }] = await Promise.all([startNode(t), deskOf(t)])
  const line = '{"key":"token","value":"","ttlMs":60000}'
  t.equal(await errorCode(load(new MemoryLevel(), line)), 'LEVEL_NOT_SUPPORTED')
  t.equal(await load(new MemoryLevel(), line, { ttl: false }), 1)
  for (const [flag, expires] of [['', true], [' --without-ttl', false], [' --ttl', true]] as const) {
    await pipe(line, `load ${node} - -y${flag}`)
    t.equal(await replicator.timeLeft('token') !== null, expires, flag)
  }
  const { now } = Date
  t.teardown(() => { Date.now = now })
  await load(db, (function * () {
    yield '{"key":"first","value":""}'
    Date.now = () => now() + 40_000
    yield line
  })())
  Date.now = now
  t.ok(await replicator.timeLeft('token') as number <= 20_000)
})

test('an observer of one sublevel refuses a dump or a deletion beyond that', { timeout }, async (t) => {
  const { a, start } = await cluster(t)
  for (const name of ['prices', 'users']) await a.db.sublevel(name).put('1', name)
  const observer = start('o', { role: 'observer', sublevel: 'prices' })
  await observer.replicator.ready()
  await observer.replicator.sync()
  t.equal(await errorCode(text(dump(observer.db))), 'LEVEL_NOT_SUPPORTED')
  t.deepEqual(hoursIn(await text(dump(observer.db.sublevel('prices')))), ['1'])

  const { run, folder } = await deskOf(t)
  const [member, partial] = await Promise.all([a, observer].map(({ replicator }) => serve(t, monitor(replicator, { adminToken: TOKEN }))))
  for (const [line, code, isTold] of [
    [`dump ${member}`, 0, false],
    [`dump ${partial} --sublevel prices`, 0, false],
    [`dump ${partial} --sublevel users`, 2, true],
    [`dump ${partial} ${join(folder, 'all.ndjson')}`, 2, true],
    [`del ${partial} 1 --sublevel users --yes`, 1, true],
    [`del ${partial} --sublevel users --all --yes`, 1, true],
    [`del ${partial} --all --yes`, 2, true],
    [`del ${partial} --sublevel prices --all --yes`, 0, false]
  ] as const) {
    const ended = await run(line)
    t.deepEqual([ended.code, ended.stderr.includes('holds only one sublevel')], [code, isTold], `${line}: ${ended.stderr}`)
  }
  const reply = await fetch(`http://${partial}/admin/clear?reply=json`, { method: 'POST', headers: { 'quorum-level-token': TOKEN }, body: '{"all":true}' })
  t.match(await reply.text(), /LEVEL_NOT_SUPPORTED/)
})
