import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tape'
import test from 'tape'
import { archive } from '../../../../lib/add-ons/archive/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { deskOf, serve, startNode, TOKEN, valuesOf } from '../../../support/admin.ts'
import { manual } from '../../../support/toolkit.ts'

const timeout = 60_000
const clean = { missing: 0, stale: 0, duplicates: [], invalid: [] }

async function start (t: Test) {
  const [started, desk] = await Promise.all([startNode(t), deskOf(t)])
  const path = join(desk.folder, 'backup')
  const backup = archive(started.replicator, path)
  const bookings = table(started.replicator, 'bookings', {
    key: ['clinic', 'id'], indexes: { bySlot: { fields: ['clinic', 'start'], unique: true }, byRoom: ['room'] }
  })
  await bookings.ready()
  /** Ends the archive at the present state, which is then the default of `--to`. */
  async function save (): Promise<void> {
    await backup.flush()
    await backup.close()
  }
  const check = async () => {
    const { rows, ...faults } = await bookings.check({ repair: false })
    return faults
  }
  return { ...started, ...desk, path, backup, bookings, save, check, line: `restore-range ${path} ${started.node}` }
}

test('the runbook of the manual brings back one tenant', { timeout }, async (t) => {
  const { replicator, node, run, path, backup, bookings, save } = await start(t)
  const patients = table(replicator, 'patients', { key: ['clinic', 'id'] })
  for (const clinic of ['south', 'southwest']) {
    await bookings.putMany(['09:00', '10:00', '12:00'].map((start, i) => ({ clinic, id: `b${i + 1}`, start })))
    await patients.put({ clinic, id: 'ann' })
  }
  await backup.flush()
  await backup.checkpoint('earlier')
  await bookings.delMany('primary', {})
  await patients.delMany('primary', {})
  await bookings.insert({ clinic: 'south', id: 'b9', start: '10:00' })
  await save()

  let position = ''
  async function step (name: string) {
    const results = []
    for (const line of manual('docs/backup.md').block(`tenant ${name}`).trim().split('\n')) {
      results.push(await run(line.replace('npx quorum-level ', '').replace('db1:9000', node).replace('/mnt/disk/backup/shop', path)
        .replace("'10 minutes ago'", 'earlier').replace('47900', position)))
    }
    return { codes: results.map(({ code }) => code), stdout: results.map(({ stdout }) => stdout).join('') }
  }
  t.match((await step('tables')).stdout, /^patients +primary +clinic, id/m)
  const preview = await step('preview')
  position = /position (\d+)/.exec(preview.stdout)![1]!
  const shown = (await readFile('docs/backup.md', 'utf8')).includes(preview.stdout.replace(/^.*?\)/, ''))
  t.ok(shown, `the manual has this output: ${preview.stdout}`)
  t.equal(await bookings.count('primary'), 1, 'a preview writes nothing')
  const restored = await step('restore')
  t.deepEqual(restored.codes, [1, 0])
  t.match(restored.stdout, /^Wrote 2 rows\nThese rows were left out:\n {2}The row \["south", "b2"\] collides.*Wrote 1 row\n$/s)
  t.deepEqual((await step('collision')).codes, [0, 0])
  const checked = await step('check')
  t.deepEqual(checked.codes, [0, 0])
  t.deepEqual((await bookings.find('bySlot')).rows.map(({ id }) => id), ['b1', 'b2', 'b9', 'b3'])
  t.deepEqual((await patients.find('primary')).rows, [{ clinic: 'south', id: 'ann' }])
})

test('--eq is read by what the archive has, and wrong selections are refused', { timeout }, async (t) => {
  const { db, replicator, run, line, bookings, save } = await start(t)
  const notes = table(replicator, db.sublevel(['shop', 'notes'], { valueEncoding: 'json' }))
  const clinics = [7, '8', 9, '9', 'a/b', 'a', 'Zoë']
  await bookings.putMany(clinics.map(clinic => ({ clinic, id: 1 })))
  await notes.put({}, { key: '1' })
  await db.put('!shop!!notes!!inner!key', 'no row')
  await save()
  await bookings.delMany('primary', {})
  await notes.rows.clear()
  for (const [eq, clinic] of [['7', 7], ['8', '8'], ['9::string', '9'], ['9::number --eq 1', 9], ['a/b', 'a/b'], ['Zoë', 'Zoë']]) {
    t.equal((await run(`${line} --table bookings --eq ${eq} -y`)).stdout, 'Wrote 1 row\n', String(eq))
    t.deepEqual((await bookings.find('primary')).rows, [{ clinic, id: 1 }])
    await bookings.delMany('primary', {})
  }
  const refusals = {
    '--table bookings --eq 9': /9::number or 9::string/,
    '--table bookings --eq=': /--eq is empty/,
    '--table=': /--table is empty/,
    '--eq 7': /--eq needs --table/,
    '--table bookings --prefix a': /--prefix is for keys/,
    '--table bookings --eq a --eq 1 --eq 2': /more --eq than fields in the key: clinic, id/,
    '--table booking': /There is no table .booking./
  }
  for (const [words, message] of Object.entries(refusals)) {
    const { code, stderr } = await run(`${line} ${words} -y`)
    t.ok(code === 2 && message.test(stderr), stderr)
  }
  t.deepEqual([(await run(`${line} --table bookings --eq b -y`)).code, await bookings.count('primary')], [1, 0])
  t.equal((await run(`${line} --sublevel shop --table notes -y`)).stdout, 'Wrote 1 row\n')
  t.deepEqual(await notes.rows.keys().all(), ['1'], 'a nested sublevel has no rows')
})

test('rows keep their bytes and TTLs, get the entries of newer indexes, and replace changed ones only on request', { timeout }, async (t) => {
  const { db, replicator, run, line, bookings, save, check } = await start(t)
  const exact = '{"clinic":"a", "id":"big","n":12345678901234567890}'
  await bookings.put({ clinic: 'a', id: 'brief', start: 1 }, { ttlMs: 3_600_000 })
  await bookings.putMany([{ clinic: 'a', id: 'moved', start: 2 }, { clinic: 'a', id: 'long', note: 'x'.repeat(20_000) }])
  await db.batch([['a/big', exact], ['a/text', 'text'], ['a/other', exact]].map(([key, value]) => ({ type: 'put', key: `!bookings!${key}`, value: value! })))
  await db.put('!bookings!a/bytes', Buffer.of(0xff), { valueEncoding: 'buffer' })
  await save()
  await bookings.rows.clear()
  await bookings.check()
  await bookings.put({ clinic: 'a', id: 'moved', start: 3 })
  await table(replicator, 'bookings', { key: ['clinic', 'id'], indexes: { byNote: ['note'] } }).ready()

  const result = await run(`${line} --table bookings -y --json`)
  const [{ written, refused, refusals }] = valuesOf(result)
  t.deepEqual([result.code, written, refused], [1, 2, 4])
  t.deepEqual(refusals.map(({ cause }: any) => cause), ['invalid', 'size', 'invalid', 'invalid'])
  t.deepEqual([await db.get('!bookings!a/big'), (await bookings.get(['a', 'moved']))!.start, await check()], [exact, 3, clean])
  t.ok(await replicator.timeLeft('!bookings!a/brief'))
  t.equal((await run(`${line} --table bookings --eq a --eq moved --overwrite -y`)).stdout, 'Wrote 1 row\n')
  t.deepEqual([(await bookings.getBy('bySlot', ['a', 2]))!.id, await check()], ['moved', clean])
})

test('of restored rows that collide with each other in a newer index, the first comes back', { timeout }, async (t) => {
  const { replicator, run, line, bookings, save, check } = await start(t)
  await bookings.putMany([1, 2].map(id => ({ clinic: 'a', id, tags: ['x', `own${id}`], mail: 'm' })))
  await save()
  for (const index of [{ fields: ['mail'] }, { fields: ['tags'], each: 'tags' }]) {
    await bookings.delMany('primary', {})
    await table(replicator, 'bookings', { key: ['clinic', 'id'], indexes: { newer: { ...index, unique: true } } }).ready()
    const [{ written, refusals: [{ key, other }] }] = valuesOf(await run(`${line} --table bookings -y --json`))
    t.deepEqual([written, key, other, await check()], [1, ['a', 2], ['a', 1], clean])
    await bookings.drop('newer')
  }
})

test('a range within a table gets its entries, and leaves out a duplicate', { timeout }, async (t) => {
  const { run, line, bookings, save, check } = await start(t)
  await bookings.putMany(['a', 'b', 'c'].map(clinic => ({ clinic, id: 1, start: 1 })))
  await save()
  await bookings.delMany('primary', {})
  t.equal((await run(`${line} --sublevel bookings --prefix a/ -y`)).stdout, 'Wrote 1 key\n')
  t.deepEqual([await bookings.count('bySlot'), await check()], [1, clean])

  await bookings.put({ clinic: 'b', id: 2, start: 1 })
  const { code, stdout } = await run(`${line} --prefix !bookings!b/ -y`)
  t.match(`${code} ${stdout}`, /^1 .*left out:\n.*collides with the row \["b", 2\]/s)
  t.deepEqual(await check(), clean)
})

test('a restore that is cut off leaves the table right, and goes on when it is repeated', { timeout }, async (t) => {
  const { db, replicator, run, line, path, bookings, save, check } = await start(t)
  // Two requests, as one has half a megabyte.
  await bookings.putMany(Array.from({ length: 40 }, (_, id) => ({ clinic: 'a', id, start: id, note: 'x'.repeat(20_000) })))
  await save()
  await bookings.delMany('primary', {})
  const listener = monitor(replicator, { adminToken: TOKEN })
  let isCut = false
  db.once('write', () => { isCut = true })
  const failing = await serve(t, (request, response) => { if (isCut) request.destroy(); else listener(request, response) })
  const { code, stderr } = await run(`restore-range ${path} ${failing} --table bookings -y`)
  const count = await bookings.count('bySlot')
  t.ok(code === 2 && count > 0 && count < 40 && stderr.includes(`it wrote ${count} rows`), stderr)
  t.deepEqual(await check(), clean)
  const [to] = /--to \d+/.exec(stderr)!
  t.equal((await run(`${line} --table bookings ${to} -y`)).stdout, `Wrote ${40 - count} rows\n`)
  t.deepEqual([await bookings.count('bySlot'), await check()], [40, clean])
})

test('--eq finds a time in the key by any zone', { timeout }, async (t) => {
  const { replicator, run, line, save } = await start(t)
  const jsonSchema = { properties: { at: { type: 'string', format: 'date-time' } } }
  const events = table(replicator, 'events', { key: ['at'], jsonSchema })
  await events.ready()
  await events.putMany([{ at: '2027-04-06T09:00:00Z' }, { at: '2027-04-06T11:00:00Z' }])
  await save()
  await events.delMany('primary', {})
  await run(`${line} --table events --eq 2027-04-06T11:00:00+02:00 --yes`)
  t.deepEqual((await events.find('primary')).rows, [{ at: '2027-04-06T09:00:00.000Z' }])
})
