import { counted } from '../../../add-ons/monitor/format.ts'
import { command, UsageError } from '../command.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { confirm, yesOption } from './confirm.ts'
import { labelOf, stateOf, votersOf } from './members.ts'

export const remove = command({
  summary: 'Permanently removes a member from the cluster, after confirmation.',
  notes: `${nodeHelp} MEMBER is the name or id of another member. A majority of the members must be available.`,
  words: 'NODE MEMBER',
  options: {
    force: {
      what: 'remove even if too few members remain for minConsensus; without minConsensus, assert that MEMBER is down'
    },
    ...yesOption,
    ...nodeOptions
  },
  examples: [['remove db1:9000 db3', 'db3 is dead; a new node may then take its name']],
  async run ([node = '', text = ''], options, output) {
    const client = await AdminClient.forChange(node, options)
    const cluster = await client.call('members', {})
    const voters = votersOf(cluster)
    const member = voters.find(({ id }) => id === text) ?? voters.find(({ name }) => name === text && name !== '')
    if (member === undefined) {
      const known = voters.map(labelOf).join(', ') || 'none'
      throw new UsageError(`${labelOf(cluster)} knows no member '${text}'. Its members: ${known}`)
    }
    if (member.id === cluster.id) throw new UsageError(`${client.label} is ${labelOf(member)}: ask another member`)
    const others = voters.filter(other => other !== member)
    const plan = [
      `This removes ${labelOf(member)} (${stateOf(member)}) permanently. It can return only with an empty database.`,
      ...member.connected ? ['It is running, and will stop.'] : [],
      `That leaves ${counted(others.length, 'member')}: ${others.map(labelOf).join(', ')}`
    ].join('\n')
    if (!await confirm(output, plan, options.yes)) return false
    // Remove by id: a new node may have taken the name.
    await client.call('remove', { member: member.id, force: options.force })
    await output.print({ removed: { id: member.id, name: member.name } }, `Removed ${labelOf(member)}`)
    return true
  }
})
