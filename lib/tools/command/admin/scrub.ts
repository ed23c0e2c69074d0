import type { Replies } from '../../../add-ons/http-api/protocol.ts'
import { describeDamage } from '../../../add-ons/monitor/damage.ts'
import { counted, duration, size } from '../../../add-ons/monitor/format.ts'
import { command } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine, printableJson } from '../printable.ts'
import { formatTable } from '../text-table.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { Encoding, shortened } from './keys.ts'
import { labelOf } from './members.ts'

type Report = Replies['scrub'][1]

export const scrub = command({
  summary: 'Checks the data of all members now, and repairs any member whose data differs from the majority.',
  notes: `${nodeHelp} The exit code is 1 if a member could not be checked, or damage is left.`,
  words: 'NODE',
  options: {
    overwritten: { what: 'instead of scrubbing, show the entries that repairs have overwritten on this node' },
    acknowledge: { what: "instead of scrubbing, clear this node's warnings about set-aside data and repairs" },
    ...nodeOptions
  },
  examples: [
    ['scrub db1:9000', 'after trouble with a disk'],
    ['scrub db1:9000 --json | jq .repairedKeys', 'for a script'],
    ['scrub db2:9000 --overwritten', 'what db2 had before it was repaired'],
    ['scrub db2:9000 --acknowledge', 'after the disk of db2 was checked']
  ],
  async run ([node = ''], options, output) {
    const client = await AdminClient.of(node, options)
    if (options.overwritten) return await showOverwritten(client, output)
    if (options.acknowledge) return await acknowledge(client, output)
    const report = await client.call('scrub', {})
    const rows = report.members.map(member => {
      const { compared, tables, damagedKeys, repairedKeys } = member
      return [labelOf(member), compared ? 'yes' : 'no', tables, damagedKeys, repairedKeys]
    })
    const table = formatTable(['member', 'compared', 'tables', 'damaged keys', 'repaired'], rows, Infinity)
    await output.print(report, [checkedIn(report), ...rows.length === 0 ? [] : [table], foundIn(report)].join('\n\n'))
    return report.complete && report.disputedKeys === 0
  }
})

async function acknowledge (client: AdminClient, output: Output): Promise<boolean> {
  const result = await client.call('acknowledge', {})
  const none = 'This node reports no set-aside or repair of its own: name the node that the warning is about'
  const { acknowledged } = result
  await output.print(result, acknowledged === 0 ? none : `Acknowledged ${counted(acknowledged, 'warning')}`)
  return true
}

/** Resolves with false if the list lacks entries. */
async function showOverwritten (client: AdminClient, output: Output): Promise<boolean> {
  const text = new Encoding('value-encoding')
  let count = 0
  const reply = client.stream('overwritten', {})
  let next = await reply.next()
  for (; next.done !== true; next = await reply.next()) {
    for (const entry of next.value) {
      const shown = entry.kind === 'expiry' ? '(its TTL or owner)' : shortened(text.show(entry.value))
      count++
      await output.print(entry, `${new Date(entry.at).toISOString()}  ${shortened(text.show(entry.key))}  ${shown}`)
    }
  }
  const { dropped, unreadable } = next.value
  const gaps = [
    ...dropped === 0 ? [] : [`Dropped to make room: the oldest ${counted(dropped, 'key')}`],
    ...unreadable === 0 ? [] : [`Damaged, and left out: ${counted(unreadable, 'record')}`]
  ]
  if (gaps.length > 0) await output.print({ dropped, unreadable }, gaps.join('\n'))
  else if (count === 0 && !output.isJson) await output.print(null, 'No repair has overwritten an entry of this node')
  return gaps.length === 0
}

function checkedIn ({ startedAt, endedAt, tables, tableBytes, keys, bytes, members }: Report): string {
  const compared = members.length === 0 ? '' : `, and compared ${counted(keys, 'key')} (${size(bytes)})`
  const took = duration(Math.max(0, endedAt - startedAt))
  return `Checked ${counted(tables, 'table')} (${size(tableBytes)}) of this node${compared} in ${took}`
}

function foundIn (report: Report): string {
  const { complete, why, damagedKeys, repairedKeys, disputedKeys, differingKeys, endedAt, damage } = report
  const lines = [
    ...complete ? [] : [`The scrub is incomplete: ${printableInLine(why)}`],
    ...damagedKeys === 0 ? [] : [`Repaired ${repairedKeys} of ${counted(damagedKeys, 'damaged key')}`],
    ...disputedKeys === 0
      ? []
      : [`The members differ on ${counted(disputedKeys, 'key')}, without a majority. Write or delete each again`],
    ...differingKeys.map(key => `  ${shortened(printableJson(key))}`),
    ...damage.map(report => printableInLine(describeDamage(report, endedAt)))
  ]
  return lines.length === 0 ? 'No damage was found' : lines.join('\n')
}
