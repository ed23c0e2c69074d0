import type { Cluster } from './cluster.ts'
import type { Progress } from './messages.ts'
import type { NodeProcess } from './node-process.ts'
import { printableInLine } from '../../lib/tools/command/printable.ts'
import { fitTable, wrap, type Cell } from '../../lib/tools/command/text-table.ts'

const COLUMNS = 100

/** The columns of two tables. One table would not fit a terminal. */
const heads = [
  ['node', 'process', 'network', 'state', 'epoch', 'coordinator', 'members', 'witnesses', 'live'],
  ['node', 'reads', 'lease', 'applied', 'committed', 'end', 'log from', 'catch-up', 'peers', 'pending', 'queued']
]

/** Shows each node's own report. Reasons and errors can be long, so they follow the tables. */
export async function describeStatus (cluster: Cluster): Promise<string> {
  const columns = process.stdout.columns || COLUMNS
  const reports = await Promise.all(cluster.nodes.map(describeNode))
  const tables = heads.map((head) => fitTable(head, reports.map((report) => head.map((title) => report[title] ?? null)), columns))
  const notes = reports.flatMap((report) => ['waiting for', 'last error'].filter((title) => report[title])
    .flatMap((title) => wrap(printableInLine(`${report.node}, ${title}: ${report[title]}`), columns, '  ')))
  return [...tables, notes.join('\n')].join('\n\n').trimEnd()
}

async function describeNode (node: NodeProcess): Promise<Record<string, Cell>> {
  const network = node.isCut ? 'cut off' : null
  if (!node.isUp || node.isPaused) return { node: node.name, process: node.isUp ? 'paused' : 'down', network }

  const stats = await node.call('stats', [])
  return {
    node: node.name,
    process: `pid ${node.pid ?? '?'}`,
    network: network ?? 'connected',
    state: stats.status,
    epoch: stats.epoch,
    coordinator: stats.coordinator,
    members: stats.members.join(' ') || null,
    witnesses: stats.witnesses.join(' ') || null,
    live: stats.live.join(' ') || null,
    reads: stats.readable ? 'yes' : 'no',
    lease: stats.lease,
    applied: stats.applied,
    committed: stats.committed,
    end: stats.end,
    'log from': stats.logStart,
    'catch-up': stats.sync === null ? null : describeProgress(stats.sync),
    peers: `${stats.connected} of ${stats.peers}`,
    pending: stats.pendingWrites,
    queued: stats.queuedWrites,
    'waiting for': stats.waitingFor,
    'last error': stats.lastError
  }
}

function describeProgress ({ phase, done, total }: Progress): string {
  return `${phase} ${done}${total === 0 ? '' : ` of ${total}`}`
}
