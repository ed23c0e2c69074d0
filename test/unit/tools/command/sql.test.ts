import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { cp, mkdir, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Test } from 'tape'
import test from 'tape'
import { z } from 'zod'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { descriptionKeyOf } from '../../../../lib/add-ons/table/table-prefixes.ts'
import { DATABASE_FILE, loadDuckDb } from '../../../../lib/tools/command/sql/duckdb.ts'
import { rowsOf } from '../../../../lib/tools/command/sql/result-rows.ts'
import { TableCopy } from '../../../../lib/tools/command/sql/table-copy.ts'
import { deskOf, serve, startNode, TOKEN, valuesOf } from '../../../support/admin.ts'
import { builtPackage } from '../../../support/built-package.ts'
import type { Ended } from '../../../support/run-command.ts'
import { defer, manual, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000

async function shop (t: Test) {
  const started = await startNode(t)
  const desk = await deskOf(t)
  const create = async (name: string | string[], rows: any[]) => {
    const created = table(started.replicator, typeof name === 'string' ? name : started.db.sublevel(name, { valueEncoding: 'json' }), { key: ['id'] })
    await created.ready()
    await created.putMany(rows)
    return created
  }
  await create('customers', [{ id: 1, name: 'Zoë', zip: '01234' }, { id: 2, name: '=1+1', zip: '99999' }])
  await create('orders', [
    { id: 1, customer: 1, total: 10, at: '2026-01-31T23:30:00.000Z', items: [{ sku: 'a' }, { sku: 'b' }] },
    { id: 2, customer: 1, total: 2.5, at: '2026-02-01T00:00:00.000Z', items: [] },
    { id: 3, customer: 2, total: -4, at: '2026-02-02T00:00:00.000Z' }
  ])
  const sql = (...words: string[]) => desk.run(`sql ${started.node}`, ...words)
  const rows = async (...words: string[]) => {
    const ended = await sql(...words, '--json')
    if (ended.code !== 0) t.fail(ended.stderr)
    return valuesOf(ended)
  }
  return { ...started, ...desk, create, sql, rows }
}

/** The built command in a process with a small heap, and with `folder` for its temporary files. */
function start (folder: string, words: string[], root = builtPackage()) {
  const env = { QUORUM_LEVEL_ADMIN_TOKEN: TOKEN, TMPDIR: folder, TZ: 'Asia/Tokyo' }
  const args = ['--max-old-space-size=48', join(root, 'bin/quorum-level.js'), 'sql', ...words]
  let end: (ended: Ended) => void
  const child = execFile(process.execPath, args, { env }, (_, stdout, stderr) => end({ code: child.exitCode ?? -1, stdout, stderr }))
  return { child, ended: new Promise<Ended>(resolve => { end = resolve }) }
}

test('sql: joins, sums, lists and the catalog, in each format', { timeout }, async (t) => {
  const { sql, rows, pipe, node } = await shop(t)
  const query = 'select name, zip, sum(total) as sum from ORDERS join customers c on c.id = customer group by all order by zip; -- all'
  t.deepEqual(await sql(query), { code: 0, stdout: 'name  zip     sum\nZoë   01234  12.5\n=1+1  99999    -4\n', stderr: '2 rows\n' })
  t.match((await sql(query, '--csv')).stdout, /name,zip,sum\r\nZoë,01234,12.5\r\n'=1\+1,99999,-4\r\n$/)
  t.deepEqual(await rows('with i as (select unnest(items) as item from orders) select item.sku from i'), [{ sku: 'a' }, { sku: 'b' }])
  t.deepEqual(await rows('with orders as (from orders where total > 0) select count(*) n from orders'), [{ n: 2 }])
  t.deepEqual(await rows('select 1.50 a, 9007199254740993 a'), [{ a: 1.5, 'a:1': '9007199254740993' }])
  t.deepEqual(await rows('show tables'), [{ name: 'customers' }, { name: 'orders' }])
  t.deepEqual((await rows('describe customers')).map(row => row.column_type), ['BIGINT', 'VARCHAR', 'VARCHAR'])
  t.deepEqual(await rows('select count(*) n from information_schema.columns'), [{ n: 8 }])
  t.deepEqual(await rows("select count(*) n from query_table('orders')"), [{ n: 3 }])
  t.deepEqual(valuesOf(await pipe(Buffer.from("\ufeff-- a file\r\nselect 'ü' u;\r\n", 'utf16le'), `sql ${node} - --json`)), [{ u: 'ü' }])
})

test('sql: decimals keep their scale, and columns of numbers are aligned to the right', { timeout }, async (t) => {
  const { sql, folder } = await shop(t)
  const query = 'select a::decimal(18, 2) a, b from (values (30.3, 1), (5, 9007199254740993), (-0.5, 2), (null, 3)) v(a, b)'
  t.deepEqual((await sql(query)).stdout.split('\n'), [
    '    a                 b',
    '30.30                 1',
    ' 5.00  9007199254740993',
    '-0.50                 2',
    '    -                 3',
    ''
  ])
  const csv = /a,b\r\n30\.30,1\r\n5\.00,9007199254740993\r\n-0\.50,2\r\n,3\r\n$/
  t.match((await sql(query, '--csv')).stdout, csv)
  await sql(query, '--output', join(folder, 'a.csv'))
  t.match(await readFile(join(folder, 'a.csv'), 'utf8'), csv)
  await sql(query, '--output', join(folder, 'b.csv'), '--separator', ';', '--decimal-mark', ',', '--json')
  t.match(await readFile(join(folder, 'b.csv'), 'utf8'), /a;b\r\n30,30;1\r\n5,00;9007199254740993\r\n-0,50;2\r\n;3\r\n$/)
})

test('sql: the example of the manual', { timeout }, async (t) => {
  const { sql, create } = await shop(t)
  const printed = async (path: string) => (await sql(/^npx quorum-level sql \S+ "([^"]+)"$/m.exec(manual(path).block('sql'))![1]!)).stdout
  // Each month has the same revenue, because a new one may begin during the test.
  const now = new Date()
  const times = [0, 1, 2].map(ago => Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - ago, 15))
  await create('orders', times.flatMap(placedAt => [10.1, 20.2].map((total, i) => ({ id: placedAt + i, customer: 1, total, placedAt }))))
  t.equal(await printed('docs/data.md'), 'name  revenue\nZoë     30.30\n')
})

test('sql: irregular rows keep their values', { timeout }, async (t) => {
  const { db, replicator, create, rows, sql } = await shop(t)
  const wide = Object.fromEntries(Array.from({ length: 1300 }, (_, i) => [`k${i}`, i]))
  const values = ['01-02-03', '2026-02-30', '2026-02-03', '1969-02-03T04:05:06.007Z', '10:00:00', '\\ud800\0', 1e300, true, null, {}, [], [1, [2], 'x'], { a: 1, A: 2 }, { '': 1 }, { 'a"\'b': [{ c: 1 }] }, wide]
  const odd = { id: 1, ...Object.fromEntries(values.map((value, i) => [`"'${i}`, value])) }
  await create('odd', [odd])
  t.deepEqual(await rows('from odd'), [odd])
  await create('mixed', [{ id: 1, a: 1, A: '\ud800', a_1: 3 }, { id: 2, a: 'x' }])
  t.deepEqual(await rows('from mixed limit 1'), [{ id: 1, a: '1', A_2: '\ufffd', a_1: 3 }])
  await create('prices', [{ id: 1, net: '9', lines: [{ n: 1 }], tax: 1 }, { id: 2, net: 10, lines: [{ n: '' }], tax: 0.5 }])
  t.match((await sql('select max(net) from prices')).stderr, /^prices: net compares as text, because the row 2 has a number, and the row 1 has text.*\n1 row\n$/)
  await create('wide', [{ id: 1, ...wide }])
  t.deepEqual(await rows('select k1, _other.k1299 as last from wide'), [{ k1: 1, last: 1299 }])
  await create('large', [{ id: 1, text: 'ü'.repeat(1_500_000) }, { id: 2, text: 'x'.repeat(2_500_000) }])
  t.deepEqual(await rows('select sum(length(text)) n from large'), [{ n: 4_000_000 }])
  await table(replicator, 'notes', {}).put({ text: 'a' }, { key: '17' })
  t.deepEqual(await rows('from notes'), [{ _key: '17', text: 'a' }])
  await create('nothing', [])
  await db.sublevel('nothing').put('bad', 'not JSON')
  await db.sublevel('nothing').sublevel('nested').put('a', '{}')
  const { stdout, stderr } = await sql('select count(id) n from nothing', '--json')
  t.equal(stdout, '{"n":0}\n')
  t.match(stderr, /left out 1 value .*\n.*is empty/)
})

test('sql: nested tables, and a data token', { timeout }, async (t) => {
  const { replicator, create, rows, run } = await shop(t)
  await create(['acme', 'orders'], [{ id: 7 }])
  t.deepEqual(await rows('from acme.orders'), [{ id: 7 }])
  t.deepEqual(await rows('from orders', '--sublevel', 'acme'), [{ id: 7 }])
  const node = await serve(t, monitor(replicator, { dataTokens: [{ token: TOKEN, sublevel: 'acme', readOnly: true }] }))
  t.deepEqual(valuesOf(await run(`sql ${node} --json`, 'from orders')), [{ id: 7 }])
  t.match((await run(`sql ${node}`, 'from customers')).stderr, /no table 'customers'. Tables: orders\n/)
})

test('sql: sublevels with the names of the databases and schemas of DuckDB', { timeout }, async (t) => {
  const { create, rows, folder } = await shop(t)
  const names = ['system', 'temp', 'quorum_level', 'pg_catalog']
  for (const [id, name] of names.entries()) await create([name, 'notes'], [{ id }])
  t.deepEqual(await rows('show tables'), [{ name: 'customers' }, { name: 'orders' }])
  const query = `select 'ü system.notes' t, a.id a, b.id b, c.id c, (select id from pg_catalog_.notes) d, e.id e
    from SYSTEM.notes a,"temp" . notes b, quorum_level.notes c, quorum_level.temp.notes e`
  t.deepEqual(await rows(query), [{ t: 'ü system.notes', a: 0, b: 1, c: 2, d: 3, e: 1 }])
  t.deepEqual(await rows('select notes.id from temp.notes'), [{ id: 1 }])
  t.equal((await rows('describe system.notes'))[0].column_name, 'id')
  t.equal((await rows('from temp.notes', '--output', join(folder, 'a.parquet')))[0].rows, 1)
  t.equal((await rows('--output', join(folder, 'all.duckdb')))[0].rows, 9)
})

test('sql: a warning names its row, and comes for each way to read the column', { timeout }, async (t) => {
  const { create, sql } = await shop(t)
  await create('a', [{ id: 1, n: 9 }, { id: 2, n: 'ten' }, { id: 3, n: 11 }])
  const warned = async (query: string) => (await sql(query, '--json')).stderr
  for (const query of ['from a', 'select A.N from a', 'select x from a x', 'select #2 from a', 'select y from a t(x, y)', 'summarize a',
    'select 1 from a natural join a b', 'select 1 from a join a b using (n)', "select max(columns('n')) from a"]) {
    t.match(await warned(query), /^a: n compares as text, because the row 2 has text, and the row 1 has a number/, query)
  }
  t.equal(await warned('select count(*), max(id) from a'), '')
})

test('sql: long numbers keep their digits in each output, or get a warning', { timeout }, async (t) => {
  const { db, replicator, sql, rows, folder } = await shop(t)
  await table(replicator, 'paid', {}).ready()
  await db.sublevel('paid').batch([
    { type: 'put', key: 'a', value: '{"id":1234567890123456789,"hash":18446744073709551615,"net":1.5,"any":[]}' },
    { type: 'put', key: 'b', value: '{"id":-7,"hash":100000000000000000000,"net":0.123456789012345678,"any":{"n":9007199254740993},"far":1e400}' }
  ])
  const query = 'select id, hash from paid'
  t.deepEqual(await sql(query, '--json'), {
    code: 0, stdout: '{"id":"1234567890123456789","hash":"18446744073709551615"}\n{"id":-7,"hash":100000000000000000000}\n', stderr: ''
  })
  t.match((await sql(query, '--csv')).stdout, /\n1234567890123456789,18446744073709551615\r\n-7,100000000000000000000\r/)
  t.match((await sql(query)).stdout, /\n1234567890123456789 +18446744073709551615\n/)
  t.deepEqual(await rows('select "any" from paid offset 1'), [{ any: { n: '9007199254740993' } }])
  t.match((await sql('select net, far from paid')).stderr, /net is a DOUBLE.* row "b" has 0.123456789012345678\n.*far .* has 1e400\n/)
  const parquet = async (query: string) => (await sql(query, '--output', join(folder, 'a.parquet'), '--yes')).stderr
  t.doesNotMatch(await parquet('select id, hash, sum(1) from paid group by all'), /DOUBLE/)
  t.match(await parquet('select 1, sum(id) total from paid'), /total is a DOUBLE in Parquet.* row 1 of the result/)
  const rounded = await sql('select sum(id) from paid', '--output', join(folder, 'b.parquet'), '--yes')
  t.deepEqual([rounded.code === 0, existsSync(join(folder, 'b.parquet'))], [false, false], 'a rounded sum is not exported')
  t.doesNotMatch(await parquet('select sum(id)::decimal(38, 0), 1234567890123456::hugeint from paid'), /Parquet/)
})

test('sql: a description gives the columns, also of an empty table', { timeout }, async (t) => {
  const { db, create, rows, sql } = await shop(t)
  const bookings = await create('bookings', [])
  const Booking = z.object({
    id: z.int(),
    start: z.iso.datetime({ offset: true }),
    day: z.iso.date().nullable(),
    code: z.string().optional(),
    price: z.number(),
    status: z.enum(['booked', 'cancelled']),
    guests: z.array(z.object({ age: z.int(), isMember: z.boolean() })),
    usage: z.record(z.string(), z.int()),
    any: z.union([z.int(), z.string()])
  })
  await db.put(descriptionKeyOf('!bookings!'), JSON.stringify(z.toJSONSchema(Booking)))
  const types = async () => (await rows('describe bookings')).map(row => `${row.column_name} ${row.column_type}`)
  const declared = [
    'id BIGINT', 'start TIMESTAMP WITH TIME ZONE', 'day DATE', 'code VARCHAR', 'price DOUBLE', 'status VARCHAR',
    'guests STRUCT(age BIGINT, isMember BOOLEAN)[]', 'usage JSON'
  ]
  t.deepEqual(await types(), [...declared, 'any VARCHAR'])
  t.deepEqual(await sql('select sum(price) n, max(year(start)) y from bookings', '--json'), { code: 0, stdout: '{"n":null,"y":null}\n', stderr: '' })
  await bookings.put({ id: 1, start: '2027-04-06T09:00:00.123456+02:00', code: '2027-04-06', price: 3, any: 1, extra: true })
  t.deepEqual(await types(), [...declared, 'any BIGINT', 'extra BOOLEAN'])
  t.deepEqual(await rows('select start from bookings'), [{ start: '2027-04-06T07:00:00.123456Z' }])
  await bookings.put({ id: 2, price: 'free' })
  t.match((await sql('from bookings')).stderr, /^bookings: price compares as text, because the row 2 has text, and its description has a number/)
})

test('sql: objects whose keys are data become JSON if their columns exceed the memory', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const duckDb = await loadDuckDb()
  const copy = new TableCopy({ schema: 'main', name: 'accounts', path: [], key: null }, join(folder, '0.ndjson'), null)
  await copy.add(Array.from({ length: 1500 }, (_, i) => ({ key: `k${i}`, value: `{"usage":{"d${i % 30}":{"r${Math.floor(i / 30)}":1}}}` })))
  const instance = await duckDb.DuckDBInstance.create(join(folder, DATABASE_FILE), { memory_limit: '64MiB', threads: '1', autoload_known_extensions: 'false' })
  const connection = await instance.connect()
  await copy.load(connection)
  t.deepEqual(await (await connection.run('select sum(usage.d3.r4::int) from accounts')).getRows(), [[1n]])
  t.match([...copy.warnings()].join(), /^usage is JSON, because the row "k29" has one of more field names than fit/)
  connection.closeSync()
  instance.closeSync()
})

test('sql: the copy of a killed run is removed by the next, and nothing else is', { timeout }, async (t) => {
  const { node, folder } = await shop(t)
  const names = async () => (await readdir(folder)).sort()
  const running = async () => {
    const before = await names()
    const run = start(folder, [node, 'from orders, range(1000000000)', '--json'])
    defer(t, async () => {
      run.child.kill('SIGKILL')
      run.child.stdout!.resume()
      await run.ended
    })
    await once(run.child.stdout!, 'data')
    run.child.stdout!.pause()
    return { ...run, copy: (await names()).find(name => !before.includes(name))! }
  }
  const [alive, killed] = [await running(), await running()]
  killed.child.kill('SIGKILL')
  await once(killed.child, 'exit')
  const like = (name: string) => join(folder, `quorum-level-sql-${name}`)
  for (const copy of [like('theirs'), join(folder, 'kept')]) await cp(join(folder, killed.copy), copy, { recursive: true })
  await writeFile(join(like('theirs'), 'notes.txt'), '')
  await symlink(join(folder, 'kept'), like('linked'))
  await mkdir(like('starts'))
  await writeFile(join(like('starts'), DATABASE_FILE), '')
  await mkdir(like('broken'))
  await writeFile(join(like('broken'), DATABASE_FILE), 'no database')
  const before = await names()
  t.ok(before.includes(alive.copy) && before.includes(killed.copy))
  const { code, stderr } = await start(folder, [node, 'select 1', '--json']).ended
  t.deepEqual([code, await names()], [0, before.filter(name => name !== killed.copy)])
  t.ok((await readdir(join(folder, 'kept'))).includes(DATABASE_FILE))
  t.match(stderr, /^\S+-broken may be the copy of an earlier query.*\n$/)
})

test('sql: all tables are from one snapshot', { timeout }, async (t) => {
  const { db, create, rows } = await shop(t)
  for (const name of ['a', 'b']) await create(name, Array.from({ length: 1000 }, (_, id) => ({ id, n: 0, text: 'x'.repeat(1000) })))
  const done = new AbortController()
  const writing = (async () => {
    for (let n = 1; !done.signal.aborted; n++) await db.batch(['!a!z', '!b!z'].map(key => ({ type: 'put', key, value: `{"n":${n}}` })))
  })()
  const [sums] = await rows('select (select sum(n) from a) a, (select sum(n) from b) b')
  done.abort()
  await writing
  t.ok(sums.a > 0)
  t.equal(sums.b, sums.a)
})

test('sql: wrong queries fail, and reach no file or extension', { timeout }, async (t) => {
  const { sql, rows, folder } = await shop(t)
  for (const [words, message] of [
    [[], /Give a query/], [[''], /one SELECT/], [['selec 1'], /syntax error/], [['select 1; select 2'], /one SELECT/],
    [['delete from orders'], /one SELECT/], [[`copy orders to '${folder}/a.csv'`], /one SELECT/],
    [["select date_trunc('month', 1.5)"], /\n Candidate functions:\n date_trunc/],
    [['from orders', '--separator', ';'], /add --csv/], [['from orders', '--csv', '--separator', '|'], /takes ',', ';' or tab/],
    [['from orders', '--csv', '--decimal-mark', 'comma'], /takes '.' or ','/],
    [['from ordres'], /no table 'ordres'.*orders/], [['select totl from orders'], /totl/],
    [[`from read_text('${folder}/token')`], /disabled/], [['from orders', '--output', join(folder, 'a.xlsx')], /must end in/],
    [["select if(range = 30000, error('late'), repeat('x', 500)) from range(40000)", '--output', join(folder, 'a.csv')], /late/],
    [["select if(range = 400000, error('late'), range) from range(500000)", '--json'], /late/]
  ] as const) {
    const { code, stderr } = await sql(...words)
    t.equal(code, 2)
    t.match(stderr, message)
  }
  t.deepEqual(await readdir(folder), ['token'])
  const settings = ['autoinstall_known_extensions', 'autoload_known_extensions', 'enable_external_access']
  t.deepEqual(await rows(`select [${settings.map(name => `current_setting('${name}')`)}] a`), [{ a: [false, false, false] }])
})

test('sql: a failed result that just ends, as in DuckDB 1.4, is an error', async (t) => {
  const result: any = { returnType: 0, deduplicatedColumnNames: () => [], columnTypes: () => [], async * [Symbol.asyncIterator] () {} }
  t.match(await rowsOf(await loadDuckDb(), result, 'json').next().then(() => 'complete', String), /failed after some rows/)
})

test('sql: writes private CSV, Parquet and DuckDB files, and asks before it replaces one', { timeout }, async (t) => {
  const { sql, rows, folder } = await shop(t)
  for (const name of ['a.CSV', 'a.parquet', 'a.duckdb']) {
    const file = join(folder, name)
    t.deepEqual(await rows("from customers where name = 'Zoë'; -- one", '--output', file), [{ file, rows: 1 }])
    t.equal((await stat(file)).mode & 0o777, 0o600)
    t.match((await sql('from orders', '--output', file)).stderr, /add --yes/)
  }
  t.match((await sql('--output', join(folder, 'shop.duckdb'))).stdout, /has 5 rows/)
  t.equal(await readFile(join(folder, 'a.CSV'), 'utf8'), '\ufeffid,name,zip\r\n1,Zoë,01234\r\n')
  const offline = { autoinstall_known_extensions: 'false', autoload_known_extensions: 'false' }
  const instance = await (await loadDuckDb()).DuckDBInstance.create(join(folder, 'shop.duckdb'), offline)
  const connection = await instance.connect()
  await connection.run(`attach '${folder}/a.duckdb'`)
  for (const source of ['customers', 'a.result', `'${folder}/a.parquet'`]) {
    t.deepEqual(await (await connection.run(`from ${source} limit 1`)).getRows(), [[1n, 'Zoë', '01234']])
  }
  connection.closeSync()
  instance.closeSync()
})

test('sql: 100 MB pass through a heap of 48 MB, and the copy is removed, also after a signal', { timeout }, async (t) => {
  const { db, node, folder } = await shop(t)
  const months = await start(folder, [node, 'select month("at") m, "at" from orders limit 1', '--json']).ended
  t.deepEqual(valuesOf(months), [{ m: 1, at: '2026-01-31T23:30:00.000Z' }], 'times are in UTC')
  const { child, ended } = start(folder, [node, 'from orders, range(1000000000)', '--json'])
  await once(child.stdout!, 'data')
  child.stdout!.pause()
  const copy = (await readdir(folder)).find(name => name !== 'token')!
  t.equal((await stat(join(folder, copy))).mode & 0o777, 0o700)
  child.kill('SIGINT')
  child.stdout!.resume()
  await ended
  const piped = start(folder, [node, 'from orders, range(1000000000)', '--json'])
  await once(piped.child.stdout!, 'data')
  piped.child.stdout!.destroy()
  t.equal((await piped.ended).code, 0, 'its reader may leave early')
  const value = JSON.stringify({ text: 'x'.repeat(2000) })
  for (let i = 0; i < 50; i++) await db.batch(Array.from({ length: 1000 }, (_, k) => ({ type: 'put', key: `!orders!${i}-${k}`, value })))
  const file = join(folder, 'all.csv')
  t.deepEqual(await start(folder, [node, 'from orders', '--output', file]).ended, { code: 0, stdout: `${file} has 50,003 rows\n`, stderr: '' })
  t.ok((await stat(file)).size > 100e6)
  t.deepEqual(await readdir(folder), ['all.csv', 'token'])
})

test('sql: one chunk of large values passes through a small heap', { timeout }, async (t) => {
  const { node, folder } = await shop(t)
  const file = join(folder, 'large.csv')
  const query = "select range id, repeat('x', 200000) || range as text, [text] list from range(300)"
  t.deepEqual(await start(folder, [node, query, '--output', file]).ended, { code: 0, stdout: `${file} has 300 rows\n`, stderr: '' })
  const lines = (await readFile(file, 'latin1')).replace(/x{1000,}/g, ({ length }) => `${length}x`).split('\r\n').slice(1, -1)
  t.deepEqual(lines, Array.from({ length: 300 }, (_, i) => `${i},200000x${i},"[""200000x${i}""]"`))
})

test('sql: without DuckDB, or with an old one, it says what to install', { timeout }, async (t) => {
  const { folder, node } = await shop(t)
  await cp(builtPackage(), join(folder, 'dist'), { recursive: true })
  await writeFile(join(folder, 'package.json'), await readFile('package.json'))
  await mkdir(join(folder, 'node_modules'))
  for (const name of await readdir('node_modules')) {
    if (name !== '@duckdb') await symlink(resolve('node_modules', name), join(folder, 'node_modules', name))
  }
  const { code, stderr } = await start(folder, [node, 'from orders'], join(folder, 'dist')).ended
  t.equal(code, 2)
  t.match(stderr, /npm install @duckdb\/node-api/)

  // The results of 1.3 cannot be iterated.
  const old = join(folder, 'node_modules/@duckdb/node-api')
  await mkdir(old, { recursive: true })
  await writeFile(join(old, 'package.json'), '{ "type": "module", "exports": "./index.js" }')
  await writeFile(join(old, 'index.js'), `
    import { DuckDBResult } from '${pathToFileURL('node_modules/@duckdb/node-api/lib/index.js').href}'
    export * from '${pathToFileURL('node_modules/@duckdb/node-api/lib/index.js').href}'
    export const version = () => 'v1.3.2'
    delete DuckDBResult.prototype[Symbol.asyncIterator]
  `)
  const outdated = await start(folder, [node, 'from orders'], join(folder, 'dist')).ended
  t.equal(outdated.code, 2)
  t.match(outdated.stderr, /SQL needs DuckDB 1\.4 or later .* with DuckDB v1\.3\.2\. Upgrade it: .*not async iterable/)
  const exported = await start(folder, [node, 'from orders', '--output', join(folder, 'orders.parquet')], join(folder, 'dist')).ended
  t.equal(exported.code, 0, 'what works with it is not refused')
})
