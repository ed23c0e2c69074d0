import { PassThrough } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import type { Test } from 'tape'
import test from 'tape'
import { commands } from '../../../../bin/commands.ts'
import { CONTENT_TYPE, TOKEN_HEADER } from '../../../../lib/add-ons/http-api/protocol.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { run as runLine } from '../../../../lib/tools/command/run.ts'
import { deskOf, serve, startNode, TOKEN, valuesOf } from '../../../support/admin.ts'

const timeout = 30_000

async function start (t: Test) {
  const started = await startNode(t)
  const orders = table(started.replicator, 'orders', { key: ['id'], indexes: { byStatus: ['status'], byMail: { fields: ['mail'], unique: true } } })
  await orders.insert({ id: 17, status: 'paid', total: 30 }, { ttlMs: 3_600_000 })
  await orders.insert({ id: 18, status: 'open', mail: '=Zoë' })
  return { ...started, ...await deskOf(t), orders, rows: `rows ${started.node} orders` }
}

test('rows reads by key and by index', { timeout }, async (t) => {
  const { run, token, rows, orders, replicator, node } = await start(t)
  t.deepEqual(await run(`${rows} 17`), { code: 0, stdout: 'id  status  total\n17  paid       30\n', stderr: '' })
  t.deepEqual(await run(`${rows} 19`), { code: 1, stdout: '', stderr: 'There is no row 19\n' })
  t.equal((await run(`${rows} --eq paid`)).stderr, 'No row matches. Without --index, the search is by the key.\n')
  t.equal((await run(`${rows} --index byStatus --eq lost`)).stderr, 'No row matches\n')
  t.match((await run(`${rows} --index unknown`)).stderr, /no index .unknown.\. Indexes: .primary., .byStatus., .byMail.*LEVEL_NOT_SUPPORTED/s)
  /** The exact output of both streams. */
  async function printed (line: string, isTTY: boolean): Promise<string> {
    const stream = Object.assign(new PassThrough(), { isTTY })
    const bytes = buffer(stream)
    await runLine(commands, [...line.split(' '), ...token], { stdout: stream, stderr: stream })
    stream.end()
    return (await bytes).toString()
  }
  t.match(await printed(`${rows} --index byStatus --eq open --csv`, false), /^\ufeffid,status,mail\r\n18,open,'=Zoë\r\nWarning: 1 value was changed.*\n$/)
  await orders.putMany(Array.from({ length: 150 }, (_, i) => ({ id: 100 + i })))
  t.equal(valuesOf(await run(`${rows} --gt 99 --json`)).length, 150)
  const [after] = /--after \S+/.exec(await printed(rows, true))!
  t.equal(valuesOf(await run(`${rows} ${after} --json`)).length, 52)
  await orders.insert({ id: '17' })
  t.match((await run(`${rows} 17 --delete -y`)).stderr, /write 17::number or 17::string.*\nNothing was changed/)
  t.deepEqual(valuesOf(await run(`${rows} 17::string --json`)), [{ id: '17' }])

  await table(replicator, 'notes').ready()
  await run(`rows ${node} notes 7 --insert {"a":1} -y`)
  await run(`rows ${node} notes 7 --set a=2 -y`)
  t.deepEqual(valuesOf(await run(`rows ${node} notes --json`)), [{ '(key)': '7', a: 2 }])
})

test('rows shows a change, asks, and keeps the TTL and the indexes', { timeout }, async (t) => {
  const { run, ask, pipe, rows, orders, replicator, logged } = await start(t)
  const line = `${rows} 17 --set status=404 --set total=none --set to.zip=01234 --set __proto__.a:=null`
  t.deepEqual([(await run(line)).code, (await ask('n\n', line)).code, (await orders.get(17))!.status, logged], [2, 1, 'paid', []])
  t.match((await ask('y\n', line)).stderr, /"paid" -> "404"\n.*30 -> "none" .*from number to string\n.*schema has not checked/s)
  t.equal(JSON.stringify(await orders.get(17)), '{"id":17,"status":"404","total":"none","to":{"zip":"01234"},"__proto__":{"a":null}}')
  t.ok(await replicator.timeLeft(`!orders!${orders.keyOf(17)}`))
  t.equal((await pipe(Buffer.from('\ufeff{"id":19,"mail":"m"}\r\n', 'utf16le'), `${rows} --insert - -y`)).stdout, 'Added the row 19\n')
  for (const more of ['19 --unset mail', '17 --replace {"id":17}', '18 --delete']) await run(`${rows} ${more} -y`)
  t.deepEqual((await orders.find('primary')).rows, [{ id: 17 }, { id: 19 }])
  t.deepEqual(await orders.check(), { rows: 2, missing: 0, stale: 0, duplicates: [], invalid: [] })
})

test('rows changes nothing after bad input, or if the row has changed since it was shown', { timeout }, async (t) => {
  const { db, run, ask, rows, orders, replicator, logged } = await start(t)
  const before = await db.iterator().all()
  for (const [words, message] of [
    ['17 --set id=3', /key cannot change/], ['17 --set mail==Zoë', /byMail/], ['17 --set status', /FIELD=VALUE/], ['17 --set a:=x', /not JSON/],
    ['17 --set total.a=1', /cannot have/], ['17 --set total=12345678901234567890', /too large/], ['17 --unset a', /no field/], ['17 1 --delete', /\[id\]/],
    ['--delete', /the key/], ['17 --eq 1 --delete', /for listing/], ['17 --delete --set a=1', /only one/], ['--insert {"id":17}', /already/], ['--insert []', /JSON object.*This is an array/],
    ['--insert {"id":1,}', /JSON object.*position 8/]
  ] as const) {
    const { code, stderr } = await run(`${rows} ${words} -y`)
    t.ok(code === 2 && message.test(stderr) && !stderr.includes('unknown'), stderr)
  }
  t.deepEqual(await db.iterator().all(), before)

  const listener = monitor(replicator, { dataTokens: [{ token: TOKEN }] })
  let writes = 0
  const node = await serve(t, async (request, response) => {
    // Each second one follows the question.
    if (request.url === '/admin/write' && ++writes % 2 === 0) await orders.update(17, row => ({ ...row, total: writes }))
    listener(request, response)
  })
  for (const words of ['--set status=refunded', '--delete']) {
    t.match((await ask('y\n', `rows ${node} orders 17 ${words}`)).stderr, /changed after it was read.*\nNothing was changed/)
  }
  t.deepEqual(await orders.get(17), { id: 17, status: 'paid', total: 4 })
  t.equal(logged.filter(line => line.includes('admin write {')).length, 2, 'a data token is logged, too')
})

test('rows takes negative numbers, prints warnings, and shows and keeps all digits', { timeout }, async (t) => {
  const { db, run, rows, orders } = await start(t)
  const stored = '{"id":-1,"user":1234567890123456789,"price":19.90}'
  await db.put(`!orders!${orders.keyOf(-1)}`, stored)
  t.equal((await run(`${rows} --gte -1 --lt 0 --json`)).stdout, `${stored}\n`)
  t.match((await run(`${rows} -1`)).stdout, /1234567890123456789/)
  const csv = await run(`${rows} -1 --csv`)
  t.ok(csv.stdout.includes('1234567890123456789') && csv.stderr.startsWith('Warning: The row -1 has the number'), csv.stderr)
  await run(`${rows} -1 --set mail=10115 --set tags=[1] --set tags.1:=2 -y`)
  t.equal(await db.get(`!orders!${orders.keyOf(-1)}`), `${stored.slice(0, -1)},"mail":"10115","tags":[1,2]}`)
  t.match((await run(`${rows} --lte 1,000`)).stderr, /'1,000' is not a number: write it without separators/)
  await orders.insert({ id: 'a' })
  t.match((await run(`${rows} --lte 17::number`)).stderr, /^Warning: The bound is a number, but 'id' is text in the row "a"/)
})

test('rows changes a row once through a proxy that repeats requests', { timeout }, async (t) => {
  const { run, node, orders } = await start(t)
  const ends: string[] = []
  const proxy = await serve(t, async (request, response) => {
    const body = await text(request)
    const send = async () => (await fetch(`http://${node}${request.url}`, { method: 'POST', headers: { [TOKEN_HEADER]: TOKEN }, body })).text()
    response.setHeader('content-type', CONTENT_TYPE)
    if (body.includes('"log":true')) ends.push(...await Promise.all([send(), send(), send()]))
    response.end(await send())
  })
  t.equal((await run(`rows ${proxy} orders 17 --set total=31 -y`)).stdout, 'Changed the row 17\n')
  t.deepEqual(ends.map(end => Object.keys(JSON.parse(end).end ?? {})).sort(), [['repeated'], ['repeated'], ['results']])
  t.equal((await orders.get(17))!.total, 31)
})

test('del and load name the repair, and tables does it', { timeout }, async (t) => {
  const { run, ask, pipe, node, rows, db } = await start(t)
  t.match((await run(`tables ${node}`)).stdout, /^orders +byMail +mail +unique +ready$/m)
  for (const line of ['del NODE #b17', 'load NODE - --json', 'del NODE --prefix #a']) {
    const { stderr } = await pipe('{"key":"#a1","value":"{\\"id\\":1,\\"status\\":1}"}\n', `${line.replace('NODE', node)} --sublevel orders -y`)
    t.match(stderr, /run: quorum-level tables NODE orders --repair\n/, line)
    const codes = []
    for (const words of ['--check', '--repair', '--repair -y', '--check']) codes.push((await run(`tables ${node} orders ${words}`)).code)
    t.deepEqual(codes, [1, 2, 0, 0])
  }
  await db.sublevel('orders').put('5', 'broken')
  const { code, stdout, stderr } = await ask('y\n', `tables ${node} orders --repair`)
  t.ok(code === 1 && stdout.includes('The value at "5"') && stderr.includes('checked: '), stdout)
  t.equal((await run(`${rows} 5 --delete -y`)).stdout, 'Deleted the row "5"\n')
})
