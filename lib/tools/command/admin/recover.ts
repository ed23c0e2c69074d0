import type { Members } from '../../../add-ons/http-api/protocol.ts'
import { AdminError, command, UsageError } from '../command.ts'
import { printableInLine } from '../printable.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { confirm, yesOption } from './confirm.ts'
import { labelOf, votersOf } from './members.ts'

export const recover = command({
  summary: 'Forms a new cluster from the surviving nodes. The last resort when a majority is permanently lost.',
  notes: `${nodeHelp} List every surviving node. Writes that reached none of the listed nodes are lost.`,
  words: 'NODE…',
  options: { ...yesOption, ...nodeOptions },
  examples: [['recover db1:9000 db2:9000', 'two of five nodes survive']],
  async run (nodes, options, output) {
    const clients = await Promise.all(nodes.map(async node => await AdminClient.forChange(node, options)))
    const survivors = await Promise.all(clients.map(async client => await client.call('members', {})))
    const ids = survivors.map(({ id }) => id)
    if (new Set(ids).size < ids.length) throw new UsageError('Two of these lead to the same node: name each node once')
    for (const survivor of survivors) assertMayRecover(survivor, ids)

    const known = new Map(survivors.flatMap(votersOf).map(member => [member.id, member]))
    const gone = [...known.values()].filter(({ id }) => !ids.includes(id)).map(labelOf).join(', ')
    const withData = ids.filter(id => known.get(id)?.role === 'member').length
    const names = survivors.map(labelOf).join(', ')
    const plan = `This makes a new cluster of ${names}${gone && `, without ${gone}`}.\n` +
      'Writes that only the missing members had are LOST, even acknowledged ones.\n' +
      'They must never start again: if a majority of them does, there are two clusters.'
    if (!await confirm(output, plan, options.yes)) return false

    // Call all survivors concurrently, because each waits for the others.
    const calls = clients.map(async client => await client.call('recover', { members: ids }))
    const failures = (await Promise.allSettled(calls))
      .flatMap(result => result.status === 'rejected' ? [result.reason as AdminError] : [])
    if (failures.length > 0) {
      const isRefused = failures.length === calls.length && failures.every(({ outcome }) => outcome === 'aborted')
      const message = failures.map(({ message }) => message).join('\n')
      throw new AdminError({ message, code: failures[0]?.code, outcome: isRefused ? 'aborted' : 'unknown' })
    }
    const ends = await Promise.all(calls)
    const { cluster, epoch } = ends[0] ?? {}
    await output.print({ cluster, epoch, members: ids }, `The new cluster ${cluster} has these members: ${names}`)
    const waiting = survivors.filter((_, i) => (ends[i]?.minConsensus ?? 0) >= withData).map(labelOf).join(', ')
    if (waiting !== '') {
      output.note(`Writes on ${waiting} wait for more members: add nodes, or restart with a lower minConsensus`)
    }
    return true
  }
})

/** Checks in advance, because if one node refused, the others would wait until their timeout. */
function assertMayRecover (survivor: Members, ids: readonly string[]): void {
  const voters = votersOf(survivor)
  const name = labelOf(survivor)
  if (voters.length === 0) {
    const why = printableInLine(survivor.waitingFor || survivor.status)
    throw new UsageError(`${name} knows no members yet (${why}): wait until 'quorum-level members' lists it`)
  }
  if (!ids.every(id => voters.some(voter => voter.id === id))) {
    throw new UsageError(`Not all of these are members of the cluster of ${name}: see 'quorum-level members'`)
  }
  const connected = voters.filter(({ connected }) => connected)
  if (survivor.status === 'ready' && 2 * connected.length > voters.length) {
    throw new UsageError(`The cluster of ${name} works: there is nothing to recover`)
  }
  const left = connected.find(({ id }) => !ids.includes(id))
  if (left !== undefined) {
    throw new UsageError(`${labelOf(left)} is connected to ${name}, and so a survivor: name its monitor, too`)
  }
}
