/**
 * What quorum-level is meant to reach in the scenarios beside the comparison, whose targets are in comparison.ts. Speeds are ratios
 * within one scenario. Only memory, and pauses that follow from timeouts, are absolute.
 */
import { checkoutRowName, embeddedRows, listRows, rateRows, strictRow, styles, tripRows } from '../checkout/rows.ts'
import { queueRatios } from '../scenarios/queues.ts'
import { forwardDownloads, forwardMachines, forwardRequests } from '../scenarios/forward.ts'
import { slowCases } from '../scenarios/slow-member.ts'
import { bulkRowNames } from '../scenarios/table-bulk.ts'
import { tableRates, tableRatios } from '../scenarios/tables.ts'
import { surveyTargets, WORST_ROW } from '../survey/targets.ts'
import type { Compute } from './figures.ts'

export interface Target {
  name: string
  unit: string
  digits: number
  /** From the figures of one run. */
  compute: Compute
  atLeast?: number
  atMost?: number
}

export type Verdict = 'met' | 'missed' | 'not measured'

export function judge ({ atLeast = -Infinity, atMost = Infinity }: Pick<Target, 'atLeast' | 'atMost'>, median: number | null): Verdict {
  if (median === null) return 'not measured'
  return median >= atLeast && median <= atMost ? 'met' : 'missed'
}

const kilobyte = 1024

function ratio (name: string, compute: Compute, bound: Pick<Target, 'atLeast' | 'atMost'>): Target {
  return { name, unit: 'x', digits: 2, compute, ...bound }
}

const reading: Target[] = [
  ...([['get, c=1, quiet', 1.1], ['getMany of 10, c=1, quiet', 1.1], ['getSync, quiet', 1.15], ['get, c=1, under load', 1.3]] as const).map(([row, atMost]) =>
    ratio(`${row}: wrapped / bare`, (find) => find('reads', row, 'ratio'), { atMost }))
]

const idleMore = (key: string): Compute => (find) => Math.max(
  ...['coordinator', 'participant'].map((role) => find('memory', `idle: ${role}`, key))
) - find('memory', 'idle: bare store', key)

const footprint: Target[] = [
  ...['coordinator', 'participant'].map((role): Target => ({
    name: `memory per pending write, ${role}`, unit: 'bytes', digits: 0, atMost: 2 * kilobyte, compute: (find) => find('memory', `writes of the ${role}, there`, 'bytesPerWrite')
  })),
  { name: 'idle replicator, RSS over the bare store', unit: 'MB', digits: 1, atMost: 8, compute: idleMore('rssMegabytes') }
]

const changing: Target[] = [
  ...['by log', 'by copy'].flatMap((way): Target[] => [
    ratio(`catch-up ${way} / copied locally`, (find) =>
      find('catch-up', way, 'megabytesPerSecond') / find('catch-up', 'limit: copied locally', 'megabytesPerSecond'), { atLeast: 0.6 }),
    {
      name: `catch-up ${way}, extra memory`,
      unit: 'MB',
      digits: 0,
      atMost: 64,
      compute: (find) => Math.max(find('catch-up', way, 'receiverMegabytes'), find('catch-up', way, 'sourceMegabytes'))
    }
  ]),
  ...['return of a participant', 'return of the coordinator', 'a fourth joins'].map((row): Target => ({
    name: `writes pause: ${row}`, unit: 'ms', digits: 0, atMost: 100, compute: (find) => find('views', row, 'pauseMs')
  })),
  ...['follower', 'coordinator'].flatMap((role) => ([
    ['killed', 'median', 'medianMs', 800],
    ['killed', '19 of 20', 'p95Ms', 1000],
    ['frozen', 'median', 'medianMs', 1000]
  ] as const).map(([fault, figure, key, atMost]): Target => ({
    name: `writes pause: ${role} ${fault}, ${figure}`, unit: 'ms', digits: 0, atMost, compute: (find) => find('failover', `${role} ${fault}`, key)
  })))
]

const replacing: Target[] = [
  ratio('replacement, until ready / etcd', (find) => find('replacement', 'image', 'readyMs') / find('replacement', 'etcd', 'readyMs'), { atMost: 0.5 }),
  { name: 'writes pause: a replacement', unit: 'ms', digits: 0, atMost: 1000, compute: (find) => find('replacement', 'image', 'pauseMs') },
  ratio('replacement, memory / at a tenth of the size', (find) =>
    find('replacement', 'image', 'newMegabytes') / find('replacement', 'image, a tenth', 'newMegabytes'), { atMost: 1.5 })
]

const slow: Target[] = slowCases.flatMap(({ name, fault, judged }) => {
  const target = (figure: string, key: string, atMost: number): Target =>
    ({ name: `${name}: ${figure}`, unit: 'ms', digits: 0, atMost, compute: (find) => find('slow-member', name, key) })
  return [
    judged === 'maxMs' ? target('longest write', judged, 1000) : target('p90 after 5 s', judged, 40),
    ...fault === 'frozen' ? [] : [target('its own median write', 'ownMs', 500)]
  ]
})

const exchanging: Target[] = [
  ...([
    ['first copy, keys/s', { atLeast: 5 }],
    ['catch-up, keys/s', { atLeast: 5 }],
    ['write, version and copy, keys/s', { atLeast: 4 }],
    ['first copy after 90% are deleted, keys/s', { atLeast: 20 }],
    ['one live write, µs', { atMost: 2 }]
  ] as const).map(([row, bound]) => ratio(`exchange, ${row} / PouchDB`, (find) => find('exchange', row, 'ratio'), bound)),
  ...([['RSS', 'rssMegabytes'], ['anonymous memory', 'anonymousMegabytes']] as const).map(([what, key]) =>
    ratio(`exchange, peak ${what} of a first copy / of a tenth of it`, (find) => find('exchange-memory', 'all', key) / find('exchange-memory', 'a tenth', key), { atMost: 2 }))
]

const archiving: Target[] = [
  ratio("CPU of an archive's snapshot on all members / of a plain read", (find) => find('archive-snapshot', 'snapshot', 'plainReads'), { atMost: 6 })
]

const following: Target[] = [
  ratio('live copies, a write to one range for all / bare', (find) => find('live', 'one range for all: ratio', 'p50Ms'), { atMost: 2.5 })
]

const listing: Target[] = ([
  ['an edit / Dexie', 'collection / Dexie', 'editMs', 2.5],
  ['a remote change / Dexie', 'collection / Dexie', 'remoteMs', 2.5],
  ['an edit under TanStack DB / Dexie', 'TanStack DB / Dexie', 'editMs', 1],
  ['the lag after 20 changes / after one', 'collection', 'burstRatio', 2]
] as const).map(([name, row, key, atMost]) => ratio(`collection, ${name}`, (find) => find('collection', `20,000 rows: ${row}`, key), { atMost }))

const clients: Target[] = [
  ...([
    ['get, c=1', 'etcd3', 2.5],
    ['get, c=64', 'etcd3', 20],
    ['get, c=64', 'ioredis', 0.75],
    ['put, c=1', 'etcd3', 1],
    ['put, c=64', 'etcd3', 6],
    ['increment of one key, c=64', 'node', 0.5]
  ] as const).map(([row, peer, atLeast]) => ratio(`client, ${row} / ${peer}`, (find) => find('client', row, `${peer}Ratio`), { atLeast })),
  ratio('client, start to first read with many keys / with few', (find) =>
    find('client', 'start to first read, many keys', 'ms') / find('client', 'start to first read, few keys', 'ms'), { atMost: 1.15 }),
  { name: 'memory of 1,000 idle clients', unit: 'MB', digits: 0, atMost: 100, compute: (find) => find('client', '1,000 idle clients', 'megabytes') }
]

const transacting: Target[] = styles.flatMap((style) => [
  ...tripRows.flatMap(({ title, atMost: { [style]: atMost } }): Target[] => {
    const name = checkoutRowName(title, style)
    return atMost === undefined ? [] : [{ name, unit: 'trips', digits: 0, atMost, compute: (find) => find('checkout', name, 'trips') }]
  }),
  ...rateRows.flatMap(({ title, atLeast }) => {
    const row = checkoutRowName(title, style)
    if (atLeast === undefined) return []
    return ratio(`checkout, ${row} / PostgreSQL`, (find) => find('checkout', row, 'postgresRatio'), { atLeast: atLeast[style] })
  }),
  ratio(`checkout, ${checkoutRowName(strictRow.title, style)}: plain / strict`,
    (find) => find('checkout', checkoutRowName(strictRow.title, style), 'strictCost'), { atMost: strictRow.atMost })
])

const indexing: Target[] = [
  ratio('table, putMany() / the best insert() of --against', (find) => find('table-bulk', bulkRowNames.all, 'gain'), { atLeast: 1 }),
  ratio('table, peak MB of putMany(), all rows / a quarter',
    (find) => find('table-bulk', bulkRowNames.all, 'megabytes') / find('table-bulk', bulkRowNames.quarter, 'megabytes'), { atMost: 1.25 }),
  ...tableRates.flatMap(({ name, atLeast }) => Object.entries(atLeast).map(([place, share]) =>
    ratio(`table, ${name}, ${place} / PostgreSQL`, (find) => find('tables', `${name}, ${place}`, 'ratio'), { atLeast: share }))),
  ...Object.values(tableRatios).map(({ name, target }) => ratio(`table, ${name}`, (find) => find('tables', name, 'ratio'), target))
]

const queueing: Target[] =
  Object.values(queueRatios).map(({ name, target }) => ratio(`queue, ${name}`, (find) => find('queues', name, 'ratio'), target))

const supervising: Target[] = [
  ...surveyTargets.flatMap(({ row, atMost }) => atMost === undefined ? [] : ratio(`run, CPU of ${row} / plain`, (find) => find('survey', row, 'ratio'), { atMost })),
  ratio('run, CPU of the worst row / --installed', (find) => find('survey', WORST_ROW, 'change'), { atMost: 1.1 }),
  ...([['kill', 1500], ['freeze', 7000]] as const).map(([row, atMost]): Target =>
    ({ name: `run, from a ${row} to the next start`, unit: 'ms', digits: 0, atMost, compute: (find) => find('run', row, 'startedMs') })),
  { name: 'adopt, CPU time for each GB', unit: 's', digits: 1, atMost: 15, compute: (find) => find('run', 'adopt', 'cpuPerGigabyte') }
]

const embedding: Target[] = Object.entries({ embedded: embeddedRows, lists: listRows }).flatMap(([scenario, rows]) =>
  rows.flatMap(({ title, pipelinedAtLeast: atLeast }) => atLeast === undefined
    ? []
    : ratio(`${scenario}, ${title} / pipelined PostgreSQL`, (find) => find(scenario, checkoutRowName(title, 'concurrent'), 'pipelinedRatio'), { atLeast })))

const forwarding: Target[] = [
  ...forwardRequests.flatMap(({ name, atMost }) => atMost === undefined
    ? []
    : forwardMachines.map(machine => ratio(`forward, CPU of a ${name}, ${machine} / nginx`, (find) => find('forward', `${name}, ${machine}`, 'ratio'), { atMost }))),
  ...forwardDownloads.map(({ name }) => ratio(`forward, ${name}: writes / those beside nginx`, (find) => find('forward', name, 'writesRatio'), { atLeast: 1 }))
]

export const targets: readonly Target[] = [...reading, ...footprint, ...changing, ...replacing, ...slow, ...following, ...listing, ...clients, ...transacting, ...embedding, ...indexing, ...queueing, ...exchanging, ...archiving, ...supervising, ...forwarding]
