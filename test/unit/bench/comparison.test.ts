import test from 'tape'
import { orderOf, summarizeRounds } from '../../bench/compare/rounds.ts'
import { parseSummary } from '../../bench/compare/system-calls.ts'
import { chooseWorkloads, workloads } from '../../bench/compare/workloads.ts'
import { comparisonTables, comparisonTargetTable, figures, figureTable } from '../../bench/report/comparison.ts'
import type { Run } from '../../bench/results.ts'
import { compare } from '../../bench/scenarios/compare.ts'

const timeout = 30_000

function run (rates: Record<string, number>): Run {
  return { compare: Object.entries(rates).map(([name, perSecond]) => ({ name, values: { perSecond } })) }
}

function cells (table: string, title: string): string[] | undefined {
  return table.split('\n').map((line) => line.split('|').slice(1, -1).map((cell) => cell.trim())).find(([first]) => first === title)?.slice(1)
}

test('each contender takes each place equally often, and follows more than one other', { timeout }, async (t) => {
  for (const names of ['ab', 'abc', 'abcde']) {
    const orders = Array.from({ length: 2 * names.length }, (_, round) => orderOf([...names], round).join(''))
    for (const name of names) {
      t.same(orders.map((order) => order.indexOf(name)).sort(), [...names].flatMap((_, place) => [place, place]), `${name} of ${names}`)
      t.equal(new Set(orders.flatMap((order) => order[order.indexOf(name) - 1] ?? [])).size, Math.min(2, names.length - 1))
    }
  }
})

test('rounds are summarized by medians, and a round without a figure does not count for it', { timeout }, async (t) => {
  const rounds = [0, 90, 100, 110, 5000].map((perSecond, i) => ({ perSecond, p99Ms: i === 0 ? NaN : i, none: NaN }))
  t.same(summarizeRounds(rounds, 'perSecond'), { perSecond: 100, p99Ms: 2.5, spreadPercent: 20 })
  t.same(summarizeRounds([{ perSecond: 1 }], 'perSecond'), { perSecond: 1 }, 'one round has no spread')
})

test('the summary of strace is read with and without errors', { timeout }, async (t) => {
  const summary = [
    'strace: Process 7 attached with 11 threads',
    '% time     seconds  usecs/call     calls    errors syscall',
    '------ ----------- ----------- --------- --------- ----------------',
    ' 90.00    0.090000          90      1000        37 futex',
    ' 10.00    0.010000          40       250           pwrite64',
    '------ ----------- ----------- --------- --------- ----------------',
    '100.00    0.100000          80      1250        37 total'
  ].join('\n')
  t.same([...parseSummary(summary)], [['futex', 1000], ['pwrite64', 250]])
  t.throws(() => parseSummary('strace: attach: Operation not permitted'), /counted nothing:\n.*not permitted/)
})

test('targets are judged for this tree, and shown for each commit', { timeout }, async (t) => {
  const runs = [run({ 'put-1: tree': 300, 'put-1: etcd': 200, 'put-1: 1234abc': 100, 'put-64: tree': 490, 'put-64: etcd': 100 })]
  const targets = comparisonTargetTable(runs)
  t.same(cells(targets, ''), ['1234abc', 'tree', 'target', ''])
  t.same(cells(targets, 'put, c=1, against etcd'), ['0.50', '1.50', '≥ 1.5', 'met'])
  t.same(cells(targets, 'put, c=64, against etcd'), ['-', '4.90', '≥ 5', 'missed'])
  t.same(cells(targets, 'put, c=64, against redis'), ['-', '-', '≥ 1.7', 'not measured'])
  t.same(cells(figureTable(runs), 'put, c=1, per s'), ['300', '200', '100', '1.50', '3.00'])
  t.same(comparisonTables([{}]), [])
})

test('figures of different runs make no ratio', { timeout }, async (t) => {
  const targets = comparisonTargetTable([run({ 'put-1: tree': 300 }), run({ 'put-1: etcd': 100 })])
  t.same(cells(targets, 'put, c=1, against etcd'), ['-', '≥ 1.5', 'not measured'])
})

test('the report shows every row, and only columns that there are', { timeout }, async (t) => {
  t.same([...new Set(figures.map(({ row }) => row))].sort(), workloads.map(({ name }) => name).sort())
  t.same(figures.filter(({ key }) => !compare.columns.some((column) => column.key === key)), [])
})

test('rows are chosen by name', { timeout }, async (t) => {
  const choose = (...rows: string[]): Promise<string> => chooseWorkloads({ lineup: { rows, with: null, against: [] }, note: t.fail })
    .then((chosen) => chosen.map(({ name }) => name).join(), (error: Error) => error.message)
  t.equal(await choose('large', 'put-1'), 'put-1,large', 'in the order of the bench')
  t.match(await choose('put1'), /no row is called "put1": there are put-1, /)
})
