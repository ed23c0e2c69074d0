/** Compares `sql`, `rows` and the data page's download with answers that are computed from the written rows. */
import { open, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { z } from 'zod'
import { parseExact } from '../../../../lib/add-ons/http-api/json-numbers.ts'
import { csvOf, jsonOf } from '../../../../lib/add-ons/data-page/client/tabulate.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { deskOf, startNode, TOKEN, valuesOf } from '../../../support/admin.ts'
import { importScope, readCsv } from '../../../support/csv.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { errorCode, manual } from '../../../support/toolkit.ts'

const timeout = 120_000
const ROWS = 8
const PIECES = ['=1+1', '+49', '-x', '@a', ',', ';', '\t', '\n', '\r\n', '"', ' ', 'Zoë', '1.5', '\\', '😀']

/** The JSON of a value, and its place in the order of its field. A value that has no place needs a warning. */
type Value = readonly [json: string, rank?: number]

interface Field {
  /** What `sql` orders by. */
  readonly order: string
  /** Gets a different number from 0 to 23 for each row. */
  readonly usual: (n: number, random: Random) => Value
  readonly odd: readonly Value[]
  /** Another name, under which one row may have it. */
  readonly alias?: string
}

const json = JSON.stringify
const textOf = (random: Random) => Array.from({ length: random.below(5) }, () => random.pick(PIECES)).join('')

const fields: Record<string, Field> = {
  amount: { order: 'amount', usual: n => [`${n - 5}`, n], odd: [['"12"'], ['true'], ['[]'], ['2.5', 7.5], ['null', Infinity]] },
  price: { order: 'price', usual: n => [`${n - 5}.25`, n], odd: [['"n/a"'], ['1234567.123456789012345678'], ['1e400']] },
  account: {
    order: 'account',
    usual: n => [`${1234567890123456701n + BigInt(n)}`, n],
    odd: [['18446744073709551615', 99], ['-9007199254740993', -1], ['7', -1], ['0.5'], ['"1"'], ['9'.repeat(40)]]
  },
  placed: {
    order: 'placed',
    usual: n => [json(new Date(Date.UTC(2026, 0, 31, n))), n],
    odd: ['2026-01-31T10:30:00.123456+00:00', '2026-01-31T23:30+09:00', '2026-01-31 10:30:00', '2026-01-31', '', 1769855400000]
      .map(value => [json(value)])
  },
  tags: {
    order: 'len(tags), tags[1]',
    usual: (n, random) => [json(Array.from({ length: n + 1 }, () => textOf(random))), n],
    odd: [['""'], ['{}'], ['[1]'], ['[]', -1]]
  },
  stats: {
    order: 'stats.score',
    usual: n => [`{"score":${n}}`, n],
    odd: [['[]'], ['{"Score":1}'], ['{"score":"x"}'], ['{"score":9007199254740993}', 99], [json({ ...Array(201).fill(0) })]]
  },
  note: { order: 'note', usual: (n, random) => [json(`${String.fromCharCode(97 + n)}${textOf(random)}`), n], odd: [['5']], alias: 'Note' },
  title: { order: 'id', usual: (_, random) => [json(textOf(random)), 0], odd: [] }
}

/** Each field may have one odd value. The seeds take turns, so that each odd value comes within the first six. */
function rowsOf (seed: number) {
  const random = new Random(seed)
  const rows = Array.from({ length: ROWS }, (_, id): Record<string, Value> => ({ id: [`${id}`] }))
  /** For each field that needs a warning, the row that causes it. */
  const causes = new Map<string, number>()
  for (const [name, { usual, odd, alias }] of Object.entries(fields)) {
    const numbers = Array.from({ length: 24 }, (_, n) => n)
    for (const row of rows) row[name] = usual(numbers.splice(random.below(numbers.length), 1)[0]!, random)
    const id = 1 + random.below(ROWS - 1)
    const value = odd[seed % (odd.length + 2)]
    if (value !== undefined) {
      rows[id]![name] = value
      if (value[1] === undefined) causes.set(name, id)
    } else if (random.chance(0.7)) {
      if (alias !== undefined) rows[id]![alias] = rows[id]![name]!
      if (alias !== undefined) causes.set(name, id)
      if (name !== 'title') delete rows[id]![name]
    }
  }
  const texts = rows.map(row => `{${Object.entries(row).map(([name, [text]]) => `"${name}":${text}`).join(',')}}`)
  return { random, rows, texts, causes }
}

/** Parses JSON, with the numbers that a double cannot hold as strings. No text of these rows has such digits. */
function parseWithDigits (text: string): any {
  return JSON.parse(text.replace(/(?<=^|[:[,]\s*)(-?\d[\d.]{15,}|1e400)(?=$|\s*[,\]}])/g, '"$1"'))
}

/** What is wrong with a CSV file of these rows, apart from the columns in `warned`. */
function faultsOf (file: string, rows: Array<Record<string, Value>>, separator: string, mark: string, warned: string[] = []) {
  const cells = [',', ';', '\t'].flatMap(other => readCsv(file, other).flat().map(({ text }) => text))
  const faults = cells.filter(text => /^\s*(?:[=+@]|-(?!\d))/.test(text)).map(text => `the formula ${text}`)
  const [head = [], ...records] = readCsv(file, separator).map(record => record.map(({ text }) => text))
  if (records.length !== rows.length) faults.push(`${records.length} rows`)
  for (const name of new Set(rows.flatMap(row => Object.keys(row)))) {
    if (warned.includes(name.toLowerCase())) continue
    for (const [id, row] of rows.entries()) {
      const stored = row[name]?.[0] ?? 'null'
      const cell = records[id]?.[head.indexOf(name)] ?? 'no cell'
      const isRight = /^[[{]/.test(stored)
        ? isDeepStrictEqual(parseWithDigits(cell), parseWithDigits(stored))
        : stored.startsWith('"') ? cell.replaceAll("'", '') === JSON.parse(stored) : cell === stored.replace('.', mark).replace('null', '')
      if (!isRight) faults.push(`${name} of row ${id} is ${cell}, not ${stored}`)
    }
  }
  return faults
}

test('each answer about untidy rows is right, or has a warning that names the odd row', { timeout }, async (t) => {
  const { db, replicator, node } = await startNode(t)
  const { run } = await deskOf(t)
  for (const seed of searchSeeds(16, 2)) {
    const { random, rows, texts, causes } = rowsOf(seed)
    const name = `t${seed}`
    const written = table(replicator, name, { key: ['id'] })
    await written.ready()
    await db.sublevel(name).batch(texts.map((value, id) => ({ type: 'put', key: written.keyOf(id), value })))
    const options = { separator: random.pick([',', ';', '\t'] as const), decimalMark: random.pick(['.', ','] as const) }
    const asCsv = ['--csv', '--separator', options.separator, '--decimal-mark', options.decimalMark]
    const faults = (file: string, warned?: string[]) => faultsOf(file, rows, options.separator, options.decimalMark, warned)
    const stored = texts.map(parseWithDigits)

    const all = await run(`sql ${node}`, `from ${name} order by id`, ...asCsv)
    const warnings = [...all.stderr.matchAll(/^t\d+: (?:the field ')?([a-z]+).*?the row (\d)/gim)]
    const warned = new Map(warnings.map(([, field, id]) => [field!.toLowerCase(), Number(id)]))
    t.deepEqual([...warned].sort(), [...causes].sort(), `seed ${seed}: the warnings of sql`)
    t.deepEqual(faults(all.stdout, [...warned.keys()]), [], 'sql --csv')

    const others = Object.entries(fields).filter(([field]) => !warned.has(field))
    const lists = others.map(([field, { order }]) => `list({ id: id, value: ${field} } order by ${order}, id) as ${field}`)
    const answer = await run(`sql ${node} --json`, `select ${lists.join(', ')} from ${name}`)
    const expected = others.map(([field]) => {
      const rank = (id: number) => Math.min(rows[id]![field]?.[1] ?? Infinity, 1000)
      const ids = [...rows.keys()].sort((a, b) => rank(a) - rank(b))
      return [field, ids.map(id => ({ id, value: stored[id][field] ?? null }))]
    })
    t.deepEqual([valuesOf(answer), answer.stderr], [[Object.fromEntries(expected)], ''], 'sql --json')

    const listed = await run(`rows ${node} ${name}`, ...asCsv)
    t.deepEqual(faults(listed.stdout), [], 'rows --csv')
    t.deepEqual((await run(`rows ${node} ${name} --json`)).stdout.trimEnd().split('\n').map(parseWithDigits), stored, 'rows --json')

    const reply = await fetch(`http://${node}/admin/find?reply=json`, { method: 'POST', headers: { 'quorum-level-token': TOKEN }, body: json({ table: name }) })
    const found = (parseExact(await reply.text()) as any).rows
    const download = csvOf({ key: ['id'] }, found, options)
    t.deepEqual(faults(download.parts.join('')), [], "the page's CSV")
    // No stored text has an apostrophe.
    const changed = (file: string) => readCsv(file, options.separator).flat().filter(({ text }) => text.includes("'")).length
    for (const [file, said] of [[all.stdout, all.stderr], [listed.stdout, listed.stderr], [download.parts.join(''), download.warnings.join()]]) {
      t.equal(Number(/(\d+) values? w\w+ changed/.exec(said!)?.[1] ?? 0), changed(file!), 'the changed values are counted')
    }
    t.deepEqual(parseWithDigits(jsonOf({ key: ['id'] }, found)), stored, "the page's JSON")
  }
})

test("the manual's import reads its export back unchanged", { timeout }, async (t) => {
  const random = new Random(1)
  const [source, target, { run, folder }] = [await startNode(t), await startNode(t), await deskOf(t)]
  const rows = ['', ' a ', "'=1", '007', ...Array.from({ length: 200 }, () => textOf(random))]
    .map((name, i) => ({ sku: String(i).padStart(4, '0'), name, price: (i + 1) / 7 }))
  const products = table(source.replicator, 'products', { key: ['sku'] })
  await products.ready()
  await products.putMany(rows)
  const words = /^npx quorum-level rows \S+ (.*) > products.csv$/m.exec(manual('docs/data.md').block('export'))![1]
  const { stdout } = await run(`rows ${source.node} ${words}`)
  const scope = { db: target.replicator, table, ...await importScope(t, stdout) }
  const imported = await manual('docs/tables.md').run<any>('import', scope, 'products')
  t.deepEqual(await imported.rows.values().all(), rows)

  const nested = { sku: 'z', name: null, price: '1', tags: ['=a', { b: '\u2028\r' }] }
  await products.put(nested)
  await writeFile(join(folder, 'products.json'), `\ufeff${(await run(`rows ${source.node} products --json`)).stdout}\r\n \n`)
  const copy = table(target.replicator, 'copy', { key: ['sku'] })
  await copy.ready()
  await manual('docs/data.md').run('import-json', { products: copy, Product: z.any(), open: (name: string) => open(join(folder, name)) })
  t.deepEqual(await copy.rows.values().all(), [...rows, nested])
  await writeFile(join(folder, 'products.json'), json({ sku: 'z', name: 'Lamp', price: null }))
  const importing = manual('docs/data.md').run('import-json', { products: imported, Product: scope.Product, open: (name: string) => open(join(folder, name)) })
  t.equal(await errorCode(importing), 'LEVEL_INVALID_ROW', 'null does not become 0')

  const good = json({ sku: 'y', name: 'Zoë', price: 1 })
  const warnings: string[] = []
  const importFile = async (file: string | Buffer, products = imported, Product: unknown = scope.Product) => {
    await writeFile(join(folder, 'products.json'), file)
    const console = { warn: (text: string) => warnings.push(text) }
    const names = { products, Product, console, open: (name: string) => open(join(folder, name)) }
    return await manual('docs/data.md').run('import-json', names).catch(({ message }) => message) as string
  }
  t.match(await importFile(Buffer.from(good, 'latin1')), /not valid for encoding utf-8/)
  t.equal(await imported.get('y'), undefined, 'a file in Windows-1252 stores nothing')
  await importFile(Buffer.from(`\ufeff${good}`, 'utf16le'))
  t.equal((await imported.get('y')).name, 'Zoë')
  for (const bad of ['{', '{}']) t.match(await importFile(`${good}\r\n\r${good}\n${bad}\n${good}`), /^Line 4: /)

  const priced = (price: string) => `{"sku":"n","name":"9007199254740993","price":${price}}`
  t.match(await importFile(`${good}\n${priced('9007199254740993')}`), /^Line 2: price: 9007199254740993 would be rounded/)
  await importFile(priced(json(1e20)))
  t.deepEqual([await imported.get('n'), warnings], [{ sku: 'n', name: '9007199254740993', price: 1e20 }, []])
  const schema = z.object({ sku: z.string(), note: z.string().optional(), parts: z.array(z.object({ size: z.int().optional() })) })
  const misspelt = json({ sku: 'm', nte: 'x', parts: [{ size: 1 }, { sise: 2 }] })
  await importFile(`${misspelt}\n${misspelt}`, table(target.replicator, 'kits', { schema, key: ['sku'] }), schema)
  t.deepEqual(warnings, ['Dropped field row.nte', 'Dropped field row.parts.sise'])
})

test('an export says how many values it has changed, and how to avoid that', { timeout }, async (t) => {
  const [{ replicator, node }, { run, folder }] = [await startNode(t), await deskOf(t)]
  const notes = table(replicator, 'notes', { key: ['id'] })
  await notes.ready()
  await notes.putMany(['Thanks, @sales', '=1,=2', '-5', ['a,=b']].map((note, id) => ({ id, [typeof note]: note })))
  const exports = [['rows', 'notes', '--csv'], ['sql', 'from notes', '--output', join(folder, 'notes.csv'), '--yes']]
  for (const [name, ...words] of exports) {
    t.match((await run(`${name} ${node}`, ...words)).stderr, /^Warning: 2 values were changed: .* add --verbatim\.$/m, name)
    t.doesNotMatch((await run(`${name} ${node}`, ...words, '--verbatim')).stderr, /Warning/)
  }
  await notes.put({ id: 9, string: '😀'.slice(0, 1) })
  t.match((await run(`rows ${node} notes --csv --verbatim`)).stderr, /^Warning: 1 value was changed: .*U\+FFFD.*--json\.\n$/)
})
