import type { Member, Members } from '../../../add-ons/http-api/protocol.ts'
import { command } from '../command.ts'
import { printableInLine } from '../printable.ts'
import { formatTable } from '../text-table.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'

export const members = command({
  summary: 'Lists the members of the cluster and their ids, as seen by one node.',
  notes: `${nodeHelp} The exit code is 1 unless that node is ready, and all members are live and connected to it.`,
  words: 'NODE',
  options: nodeOptions,
  examples: [['members db1:9000', 'which members are connected']],
  async run ([node = ''], options, output) {
    const cluster = await (await AdminClient.of(node, options)).call('members', {})
    const rows = cluster.nodes.map(member => {
      const { id, name, role, address, applied } = member
      return [name || '-', role, stateOf(member), id === cluster.id ? '(asked)' : address, applied, id]
    })
    // No width limit, because truncated ids are useless.
    const table = formatTable(['name', 'role', 'state', 'address', 'position', 'id'], rows, Infinity)
    const { status, waitingFor } = cluster
    const remarks = [
      ...status === 'ready' ? [] : [`${labelOf(cluster)} is ${status.replace('notready', 'not ready')}: ${waitingFor}`],
      ...cluster.nodes.filter(({ why }) => why !== '').map(member => `${labelOf(member)} is not live: ${member.why}`),
      ...secretsOf(cluster)
    ].map(printableInLine)
    await output.print(cluster, [...rows.length === 0 ? [] : [table, ''], ...remarks].join('\n').trimEnd())
    return status === 'ready' && votersOf(cluster).every(({ live, connected }) => live && connected)
  }
})

/** Describes which secrets are still in use during a rotation. */
function secretsOf ({ secrets, nodes }: Members): string[] {
  if (secrets.length < 2) return []
  return secrets.map(({ connections, lastUsed }, i) => {
    const users = nodes.filter(({ secret }) => secret === i).map(labelOf).join(', ')
    const use = connections > 0
      ? `in use${users && ` with ${users}`}`
      : `not used since ${lastUsed === null ? 'this node started' : new Date(lastUsed).toISOString()}`
    return `Secret ${i + 1} of ${secrets.length}: ${use}`
  })
}

/** Members and witnesses. */
export function votersOf ({ nodes }: Members): Member[] {
  return nodes.filter(({ role }) => role !== 'observer')
}

export function labelOf ({ id, name }: { id: string, name: string }): string {
  return printableInLine(name || id)
}

export function stateOf ({ role, connected, live, coordinator }: Member): string {
  if (!connected) return 'not connected'
  if (role === 'observer') return 'connected'
  return !live ? 'not live' : coordinator ? 'live, coordinator' : 'live'
}
