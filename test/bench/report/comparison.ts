/** The tables of the scenario `compare`, in Markdown. Every ratio is one of two medians from the same run. */
import { baseline, tree } from '../parameters.ts'
import type { Run } from '../results.ts'
import { computeAll } from './figures.ts'
import { formatMarkdown, formatNumber } from './format-table.ts'
import { judge } from './targets.ts'

/** One column of one row of the scenario. */
export interface Figure {
  title: string
  row: string
  key: string
  unit: string
  digits: number
}

export interface ComparisonTarget {
  figure: Figure
  /** The contender by whose figure it is divided. Null for a count, which does not depend on the machine's speed. */
  against: string | null
  atLeast?: number
  atMost?: number
}

const rate = (row: string, title: string): Figure => ({ title, row, key: 'perSecond', unit: 'per s', digits: 0 })
const time = (row: string, key: string, title: string): Figure => ({ title, row, key, unit: 'ms', digits: 2 })

const named = {
  reading: rate('put-reading', 'put, c=1, while all nodes read'),
  put1: rate('put-1', 'put, c=1'),
  put16: rate('put-16', 'put, c=16'),
  put64: rate('put-64', 'put, c=64'),
  put256: rate('put-256', 'put, c=256'),
  participant: rate('participant', 'put, c=1, on a participant'),
  participant64: rate('participant-64', 'put, c=64, on a participant'),
  all64: rate('all-64', 'put, c=64 on each node'),
  large: rate('large', 'put of 10 KB, c=16'),
  batch: rate('batch', 'batches of 100, c=16'),
  ycsbA: rate('ycsb-a', 'YCSB A (50% reads)'),
  ycsbB: rate('ycsb-b', 'YCSB B (95% reads)'),
  ycsbC: rate('ycsb-c', 'YCSB C (only reads)'),
  readingP99: time('put-reading', 'p99Ms', 'p99 of put while all nodes read'),
  put1P99: time('put-1', 'p99Ms', 'p99 of put, c=1'),
  put64P99: time('put-64', 'p99Ms', 'p99 of put, c=64'),
  ycsbAP99: time('ycsb-a', 'readP99Ms', 'p99 of reads in YCSB A'),
  ycsbBP99: time('ycsb-b', 'readP99Ms', 'p99 of reads in YCSB B'),
  feed: time('feed', 'p50Ms', 'feed latency'),
  feedP99: time('feed', 'p99Ms', 'p99 of feed latency'),
  systemCalls: { title: 'system calls for a lone write', row: 'syscalls', key: 'systemCalls', unit: 'on the coordinator', digits: 1 },
  idle: { title: 'idle CPU', row: 'idle', key: 'idlePercent', unit: '% of a core per node', digits: 2 }
} satisfies Record<string, Figure>

export const figures: readonly Figure[] = Object.values(named)

/** A smaller difference is taken for noise. */
const noise = 0.15

export const comparisonTargets: readonly ComparisonTarget[] = [
  { figure: named.reading, against: 'etcd', atLeast: 1.5 },
  { figure: named.put1, against: 'etcd', atLeast: 1.5 },
  { figure: named.put64, against: 'etcd', atLeast: 5 },
  { figure: named.put64, against: 'redis', atLeast: 1.7 },
  { figure: named.systemCalls, against: null, atMost: 15 },
  // These must not get worse.
  ...[named.put1, named.put64, named.participant, named.batch, named.ycsbA, named.ycsbB].map((figure) => ({ figure, against: baseline, atLeast: 1 - noise })),
  ...[named.put1P99, named.put64P99, named.feed, named.feedP99].map((figure) => ({ figure, against: baseline, atMost: 1 + noise }))
]

export function rowName (workload: string, contender: string): string {
  return `${workload}: ${contender}`
}

export function contendersOf (runs: readonly Run[]): string[] {
  return [...new Set(runs.flatMap((run) => run['compare'] ?? []).map(({ name }) => name.slice(name.indexOf(': ') + 2)))]
}

/** A contender's figure, over that of another unless `against` is null. Null if no run has both. */
export function valueOf (runs: readonly Run[], { row, key }: Figure, contender: string, against: string | null): number | null {
  return computeAll(runs, (find) => {
    const of = (name: string): number => find('compare', rowName(row, name), key)
    return against === null ? of(contender) : of(contender) / of(against)
  })?.median ?? null
}

function cell (value: number | null, digits: number): string {
  return value === null ? '-' : formatNumber(value, digits)
}

export function figureTable (runs: readonly Run[]): string {
  const contenders = contendersOf(runs)
  const others = contenders.filter((name) => name !== tree)
  return formatMarkdown([
    ['', ...contenders, ...others.map((name) => `${tree} / ${name}`)],
    ...figures.filter((figure) => valueOf(runs, figure, tree, null) !== null).map((figure) => [
      `${figure.title}, ${figure.unit}`,
      ...contenders.map((name) => cell(valueOf(runs, figure, name, null), figure.digits)),
      ...others.map((name) => cell(valueOf(runs, figure, tree, name), 2))
    ])
  ])
}

/** With a column for each commit: what it reaches in the place of this tree. */
export function comparisonTargetTable (runs: readonly Run[]): string {
  const subjects = [...contendersOf(runs).filter((name) => /^[0-9a-f]{7}$/.test(name)), tree]
  return formatMarkdown([
    ['', ...subjects, 'target', ''],
    ...comparisonTargets.map((target) => {
      const { figure, against, atLeast, atMost } = target
      return [
        against === null ? `${figure.title}, ${figure.unit}` : `${figure.title}, against ${against}`,
        ...subjects.map((name) => cell(valueOf(runs, figure, name, against), against === null ? figure.digits : 2)),
        atLeast === undefined ? `≤ ${atMost}` : `≥ ${atLeast}`,
        judge(target, valueOf(runs, figure, tree, against))
      ]
    })
  ])
}

/** None if there was no comparison. */
export function comparisonTables (runs: readonly Run[]): Array<{ title: string, about: string, table: string }> {
  if (contendersOf(runs).length === 0) return []
  return [
    { title: 'Figures and ratios', about: 'More is better for rates, and less for everything else.', table: figureTable(runs) },
    { title: 'Targets of the comparison', about: 'They are met or missed by this tree.', table: comparisonTargetTable(runs) }
  ]
}
