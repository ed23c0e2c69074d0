import test from 'tape'
import { formatNumber, formatTable } from '../../bench/report/format-table.ts'
import { scenarioTable, targetTable } from '../../bench/report/tables.ts'
import type { Run } from '../../bench/results.ts'
import type { Scenario } from '../../bench/scenario.ts'

const timeout = 30_000

const scenario: Scenario = {
  name: 's',
  title: '',
  about: '',
  columns: [{ key: 'x', title: 'x', digits: 0, range: true }, { key: 'y', title: 'y ms', digits: 2 }],
  measure: async () => []
}

function run (x: number, y: number): Run {
  return { s: [{ name: 'first', values: { x, y } }, { name: 'second', values: { x } }] }
}

test('columns are as wide as they have to be', { timeout }, async (t) => {
  t.equal(formatTable([['', 'n'], ['long', '1'], ['x', '1,000']]), '          n\nlong      1\nx     1,000')
  t.equal(formatNumber(1234567.891, 1), '1,234,567.9')
  t.equal(formatNumber(2, 2), '2.00')
})

test('a single run has no range', { timeout }, async (t) => {
  t.equal(scenarioTable(scenario, [run(1, 2)]), ['        x  y ms', 'first   1  2.00', 'second  1     -'].join('\n'))
})

test('several runs have medians, and ranges where they are wanted', { timeout }, async (t) => {
  t.equal(scenarioTable(scenario, [run(1, 2), run(3, 4), run(1000, 9)]), [
    '                  x  y ms',
    'first   3 (1–1,000)  4.00',
    'second  3 (1–1,000)     -'
  ].join('\n'))
})

test('what was not measured is not compared', { timeout }, async (t) => {
  t.match(targetTable([{}]), /0 met, 0 missed, \d+ not measured$/)
})

test('a column without any figure is left out', { timeout }, async (t) => {
  t.equal(scenarioTable(scenario, [{ s: [{ name: 'first', values: { x: 1 } }] }]), '       x\nfirst  1')
})

test('targets are met or missed', { timeout }, async (t) => {
  const table = (ratio: number): string => targetTable([{ reads: [{ name: 'getSync, quiet', values: { ratio } }] }])
  t.match(table(1.1), /getSync, quiet: wrapped \/ bare +x +≤ 1\.15 +1\.10 +met/)
  t.match(table(1.1), /1 met, 0 missed/)
  t.match(table(1.2), /1\.20 +missed/)
})
