/** The two CSV imports of `examples/import-csv.js`, with the real parser and real files. */
import test from 'tape'
import type { Test } from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { importScope } from '../../../support/csv.ts'
import { caught, served, timeout } from './support.ts'

async function runImport (t: Test, name: 'import' | 'skip', file: string | Uint8Array, zone?: string) {
  const [warnings, skipped]: [string[], string[]] = [[], []]
  const logger = { log () {}, warn: (line: string) => warnings.push(line), error: (line: string) => skipped.push(line) }
  const { Product, importCsv, importGoodRows } = await importScope(t, file, logger, zone)
  const products = table(served(t).node, 'products', { schema: Product, key: ['sku'], indexes: { byPrice: ['price'] } })
  await products.ready()
  const error = await caught((name === 'import' ? importCsv : importGoodRows)(products, 'products.csv'))
  return { error, warnings, skipped, rows: await products.rows.values().all() }
}

const lamp = { sku: 'a', name: 'Café lamp', price: 1.5 }

for (const [separator, end] of [[',', '\n'], [';', '\r\n'], ['\t', '\r']] as const) {
  test(`the imports read a header in any case, and ${JSON.stringify(separator)}`, { timeout }, async (t) => {
    const file = (lines: string) => `SKU|Name|PRICE|In stock\r\n${lines}`.replaceAll('|', separator)
    t.deepEqual((await runImport(t, 'import', file('a|"x,;\ty"|1.5|false\nb|null|2|TRUE\rc|Lamp|3|""\n'))).rows, [
      { sku: 'a', name: 'x,;\ty', price: 1.5, inStock: false }, { sku: 'b', name: 'null', price: 2, inStock: true }, { sku: 'c', name: 'Lamp', price: 3 }
    ])
    const bad = ['null|true', '|true', '""|true', '" "|true', '"1,5"|true', '0x10|true', '1|no', '1|null']
    const { skipped, rows } = await runImport(t, 'skip', file(bad.map((cells, i) => `bad${i}|Lamp|${cells}\n`).join('')))
    t.deepEqual([skipped.length, rows], [bad.length, []])
  })

  test(`the imports find their header, and name what they drop, with ${JSON.stringify(separator)}`, { timeout }, async (t) => {
    for (const title of [[], ['sep=|'], ['Prices; by SKU, name', '', '|||'], ['Écrans 27" wide'], ['"Two', 'lines"', 'Sorted by|SKU']]) {
      const text = (lines: string[]) => lines.join(end).replaceAll('|', separator)
      const file = (...more: string[]) => Buffer.from(
        `\ufeff${text([...title, '"Size, cm"|"SKU"|Name|Price', '30|a|Café lamp|1.5', ...more])}`, separator === '\t' ? 'utf16le' : 'utf8')
      const warnings = [...title.filter(line => /\w/.test(line)).map(line => `Skipped above the header: ${text([line]).trim()}`), 'Dropped column 1: "Size, cm"']
      t.deepEqual(await runImport(t, 'import', file()), { error: {}, warnings, skipped: [], rows: [lamp] })
      const { skipped, ...rest } = await runImport(t, 'skip', file('80|b|Desk|free'))
      t.deepEqual(rest, { error: {}, warnings, rows: [lamp] })
      t.deepEqual(skipped.map(line => line.split(':')[0]), [`Line ${title.length + 3}`])
    }
  })
}

test('the imports refuse a file without their header, and take an empty one', { timeout }, async (t) => {
  for (const name of ['import', 'skip'] as const) {
    for (const file of ['a,Lamp,1\n', 'Prices\nsku,name,cost\na,Lamp,1\n']) {
      t.match((await runImport(t, name, file)).error.message, /needs a header with the columns sku, name, price/)
    }
    t.deepEqual(await runImport(t, name, ''), { error: {}, warnings: [], skipped: [], rows: [] })
  }
})

test('the imports refuse another encoding before they store a row, wherever it shows', { timeout }, async (t) => {
  const text = (rows: number) => `sku,name,price\n${Array.from({ length: rows }, (_, i) => `${i},${'x'.repeat(300)},1\n`).join('')}a,Café lamp,1.5\n`
  const utf16 = Buffer.from(`\ufeff${text(0)}`, 'utf16le')
  for (const name of ['import', 'skip'] as const) {
    for (const file of [Buffer.from(text(0), 'latin1'), Buffer.from(text(600), 'latin1'), Buffer.from(`${text(0)}é`).subarray(0, -1), utf16.subarray(0, -1)]) {
      const { error, rows } = await runImport(t, name, file)
      t.deepEqual([error.message, rows], ['Wrong encoding: save the file as "CSV UTF-8"', []])
    }
    t.deepEqual((await runImport(t, name, Buffer.from(utf16).swap16())).rows, [lamp], 'UTF-16 in the other byte order')
    t.deepEqual((await runImport(t, name, 'sku,name,price\na,\ufffd,1')).rows, [{ sku: 'a', name: '\ufffd', price: 1 }], 'a replacement character is valid')
  }
})

test('the second import skips and reports bad rows, in a file of several chunks', { timeout }, async (t) => {
  const name = 'é'.repeat(300)
  const lines = Array.from({ length: 300 }, (_, i) => `s${i === 299 ? 0 : i},${name},${i === 7 ? 'free' : 1}\n`)
  const { skipped, rows } = await runImport(t, 'skip', `Prices\nsku,name,price\n${lines.join('')}`)
  t.match(skipped.join('\n'), /^Line 10: .*price.*\nLine 302: .*already has.*$/)
  t.deepEqual(rows.map((row: any) => row.name === name), Array(298).fill(true))
})

test('the second import stops where the parser may skip good rows', { timeout }, async (t) => {
  const { error, skipped } = await runImport(t, 'skip', 'sku,name,price\na,Lamp\nb,27" screen,1\nc,"Big"lamp,1\nd,Desk,1\n')
  t.equal(error.code, 'CSV_INVALID_CLOSING_QUOTE')
  t.deepEqual(skipped.map(line => line.split(':')[0]), ['Line 2', 'Line 3'])
})

test('a year of hourly times without a zone is imported whole, whatever the zone of the process', { timeout }, async (t) => {
  const { TZ } = process.env
  process.env.TZ = 'Europe/Berlin'
  t.teardown(() => { if (TZ === undefined) delete process.env.TZ; else process.env.TZ = TZ })
  const times = Array.from({ length: 8760 }, (_, hour) => new Date(Date.UTC(2027, 0, 1, hour)).toISOString())
  const lines = times.map(time => `a,Lamp,1,${time.slice(0, 16).replace('T', ' ')}\n`)
  const { Product, importCsv } = await importScope(t, `sku,name,price,counted at\n${lines.join('')}`)
  const counts: any = table(served(t).node, 'counts', { schema: Product, key: ['countedAt'] } as any)
  await importCsv(counts, 'products.csv')
  t.deepEqual((await counts.rows.values().all()).map((row: any) => row.countedAt), times)

  const cells = ['06.04.2027', '2027-02-30 09:00', '1806969600', '2027-04-06', '2027-04-06T11:00:00+02:00', '']
  const { skipped, rows } = await runImport(t, 'skip', `sku,name,price,countedAt\n${cells.map((cell, i) => `${i},Lamp,1,${cell}\n`).join('')}`)
  t.deepEqual([skipped.length, rows.map((row: any) => row.countedAt)], [4, ['2027-04-06T09:00:00.000Z', undefined]])
})

const timed = (cells: string[]) => `sku,name,price,countedAt\n${cells.map((cell, i) => `${i},Lamp,1,${cell}\n`).join('')}`

test('the imports store the times that databases and programs export', { timeout }, async (t) => {
  const cells = [
    '2027-04-06 09:30:00+02', '2027-04-06 09:30:00+02:00', '2027-04-06 09:30:00.000456', '2027-04-06T09:30+02:00',
    '2027-04-06 09:30:00 +0200', '2027-04-06 07:30:00 UTC', '2027-04-06T07:30Z', '2027-04-06 09:30'
  ]
  for (const name of ['import', 'skip'] as const) {
    const { rows } = await runImport(t, name, timed(cells), 'Europe/Berlin')
    t.deepEqual(rows.map((row: any) => row.countedAt), cells.map(() => '2027-04-06T07:30:00.000Z'))
  }
  const { Product, importCsv } = await importScope(t, timed(['2027-04-06 09:30:00.000001', '2027-04-06 09:30:00.000002']))
  const counts = table(served(t).node, 'counts', { schema: Product, key: ['countedAt'] } as any)
  t.match((await caught(importCsv(counts, 'products.csv'))).message, /^Line 2: .*whole milliseconds/, 'one event does not replace another')
})

test('a refusal names the line, the cell and the reason, and a wrong zone is named once', { timeout }, async (t) => {
  const before = `Prices\n${timed(Array(1500).fill('2027-04-06 09:30'))}\n`
  const faults = [
    ['a,Lamp,1,2027-03-28 02:30', /^Line 1504: countedAt is "2027-03-28 02:30". The zone Europe\/Berlin skips or repeats/],
    ['a,Lamp,1,2027-10-31 02:30', /^Line 1504: countedAt is "2027-10-31 02:30". The zone Europe\/Berlin skips or repeats/],
    ['a,Lamp,1,2027-02-30 09:30', /^Line 1504: countedAt is "2027-02-30 09:30". .*(range|invalid)/i],
    ['a,Lamp,1,06.04.2027', /^Line 1504: countedAt is "06.04.2027". Write a time like/],
    ['a,Lamp,9007199254740993,', /^Line 1504: price is "9007199254740993". The number would be rounded/],
    ['a,,1,', /^Line 1504: The row is invalid: name/]
  ] as const
  for (const [line, message] of faults) {
    const { error, rows } = await runImport(t, 'import', `${before}${line}\nz,Desk,1,\n`, 'Europe/Berlin')
    t.match(error.message, message)
    t.equal(rows.length, 1500)
  }
  const { skipped } = await runImport(t, 'skip', `${before}${faults[0][0]}`, 'Europe/Berlin')
  t.match(skipped.join(), faults[0][1])
  for (const name of ['import', 'skip'] as const) {
    const { error, skipped, rows } = await runImport(t, name, timed(['2027-04-06 09:30', '2027-04-06 10:30']), 'CEST')
    t.deepEqual([error.message, skipped, rows], ["ZONE is 'CEST', which is no time zone: use a name like 'Europe/Berlin'", [], []])
  }
})
