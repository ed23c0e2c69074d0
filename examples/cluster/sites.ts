/** With `--sites`, each node is a site of its own: it writes alone, and an exchange makes them converge. */
import { formatTable } from '../../lib/tools/command/text-table.ts'
import type { Cluster } from './cluster.ts'
import type { Conflict } from './messages.ts'
import { CallError } from './node-process.ts'
import { quote } from './parse-command.ts'

export const sitesHelp = `Each site writes alone, also while it is cut off. Try these, one after the other:

  cut b
  put a monday dentist
  put b monday skiing
  mend b
  sync
  conflicts a`

/** Resolves when each site has all writes of the others. */
export async function syncSites (cluster: Cluster): Promise<void> {
  if (cluster.nodes.some((node) => !node.isReachable)) throw new CallError({ message: cluster.hint })
  await Promise.all(cluster.nodes.map(async (node) => { await node.call('flush', []) }))
}

export function describeConflict ({ key, shown, versions }: Conflict): string {
  const lines = versions.map(({ value, site, time }) => {
    const what = value === undefined ? 'deleted it' : `wrote ${quote(value)}`
    return `    ${site} ${what} at ${new Date(time).toLocaleTimeString('en-GB')}${value === shown ? ' (wins)' : ''}`
  })
  return [`  ${quote(key)}`, ...lines].join('\n')
}

/** One row for each site, as it sees itself. */
export async function describeSites (cluster: Cluster): Promise<string> {
  const head = ['site', 'process', 'network', 'state', 'keys', 'conflicts', 'peers', 'unsent', 'lag', 'error']
  const rows = await Promise.all(cluster.nodes.map(async (node) => {
    const network = node.isCut ? 'cut off' : null
    if (!node.isUp || node.isPaused) return [node.name, node.isUp ? 'paused' : 'down', network, ...head.slice(3).map(() => null)]
    const { status, keys, conflicts, links, lagMs, error } = await node.call('exchangeStats', [])
    const peers = `${links.filter(({ connected }) => connected).length} of ${links.length}`
    const unsent = links.some(({ unsent }) => unsent === null) ? null : Math.max(0, ...links.map(({ unsent }) => unsent ?? 0))
    return [node.name, `pid ${node.pid ?? '?'}`, network ?? 'connected', status, keys, conflicts, peers, unsent, `${(lagMs / 1000).toFixed(1)} s`, error?.message ?? null]
  }))
  return formatTable(head, rows, process.stdout.columns || Infinity)
}
