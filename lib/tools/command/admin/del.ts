import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import { counted } from '../../../add-ons/monitor/format.ts'
import { UNKNOWN_TABLE_WARNING, WrittenTables } from '../../../add-ons/table/table-prefixes.ts'
import type { ParsedOptions } from '../command.ts'
import { command, UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { base64, AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { partialFailure, confirm, yesOption } from './confirm.ts'
import { dataOf } from './data.ts'
import { boundOptions, Encoding, keyOptions, KeySpace, rangeFields, shortened } from './keys.ts'
import { includesStop, ProgramGuard } from './program-guard.ts'
import { AffectedQueues } from './queue-warning.ts'
import { AffectedSublevels } from './sublevel-warning.ts'
import { warnOfTables } from './table-warning.ts'

const delOptions = {
  ...boundOptions,
  all: { what: 'delete all keys of the database, or of the sublevel' },
  ...keyOptions,
  ...yesOption,
  ...nodeOptions
} as const

type Options = ParsedOptions<typeof delOptions>

export const del = command({
  summary: 'Deletes a key or a range, after confirmation.',
  notes: `${nodeHelp} The exit code is 1 if there is nothing to delete. A range is deleted in several writes.`,
  words: 'NODE [KEY]',
  options: delOptions,
  examples: [
    ['del db1:9000 ann --sublevel users', 'one key'],
    ['del db1:9000 --prefix cache/ --yes', 'a range, without confirmation']
  ],
  async run ([node = '', key], options, output) {
    const keys = new KeySpace(options)
    const isRange = Object.keys(boundOptions).some(name => name in options)
    if ([key !== undefined, isRange, options.all].filter(Boolean).length !== 1) {
      throw new UsageError('Give one of these: a key, a range such as --prefix, or --all')
    }
    keys.refuseEmptyBound(options, 'To delete all keys, pass --all')
    const client = await AdminClient.forChange(node, options, 'data')
    const deleted = key === undefined
      ? await deleteRange(client, keys, options, output)
      : await deleteKey(client, keys, keys.read(key), options, output)
    if (deleted !== null) await output.print({ deleted }, `Deleted ${counted(deleted, 'key')}`)
    return deleted !== null && deleted > 0
  }
})

/** Returns the number of deleted keys, or null if the user declines. */
async function deleteKey (
  client: AdminClient, keys: KeySpace, key: Buffer, { yes }: Options, output: Output
): Promise<number | null> {
  const program = new ProgramGuard(client)
  await program.checkKeys([key])
  const old = await dataOf(client, output).get(key)
  if (old === null) {
    output.note(`There is no key ${keys.describe(key)}`)
    return 0
  }
  const value = shortened(new Encoding('value-encoding').show(old.value))
  const queues = await new AffectedQueues().add(key).deletionWarning(client)
  if (!await confirm(output, `This deletes ${keys.describe(key)}\n  value: ${value}${queues}`, yes)) return null
  await program.checkKeys([key])
  const { warning } = await client.call('del', { key: base64(key) })
  await warnOfTables(client, new WrittenTables().add(key), output, [warning])
  await checkAfter(program, 1)
  return 1
}

async function deleteRange (
  client: AdminClient, keys: KeySpace, options: Options, output: Output
): Promise<number | null> {
  const range = keys.range(options)
  const program = new ProgramGuard(client)
  await program.checkRange(range)
  let [count, first, last] = [0, '', '']
  const [tables, queues] = [new WrittenTables(), new AffectedQueues()]
  const sublevels = new AffectedSublevels(keys.prefixed('').toString())
  for await (const entries of dataOf(client, output).scan({ range, keysOnly: true })) {
    const [from = '', to = ''] = [entries[0], entries.at(-1)]
      .map(entry => entry && shortened(keys.encoding.show(keys.local(entry.key))))
    for (const key of entries.map(entry => bytesOf(entry.key))) {
      tables.add(key)
      queues.add(key)
      sublevels.add(key)
    }
    first ||= from
    last = to
    count += entries.length
    output.count(() => `counting: ${counted(count, 'key')}`)
  }
  if (count === 0) {
    output.note(`There are no keys${keys.describeRange(options)}`)
    return 0
  }
  const plan = `This deletes all keys${keys.describeRange(options)} on ${client.label}: ` +
    `now ${counted(count, 'key')}\n  first: ${first}\n  last:  ${last}` +
    await sublevels.deletionWarning(client) + await queues.deletionWarning(client)
  if (!await confirm(output, plan, options.yes)) return null
  await program.checkRange(range)
  let done = 0
  const end = await client.call('clear', { ...rangeFields(range), all: options.all }, ({ deleted }) => {
    output.progress('deleting', Math.min(1, (done = deleted) / count))
  }).catch(async (error: unknown) => {
    // Only the reply's last line reports whether the token's sublevel is a table.
    await warnOfTables(client, tables, output, done > 0 ? [UNKNOWN_TABLE_WARNING] : [])
    throw partialFailure(error, done, `it deleted ${counted(done, 'key')}`)
  })
  await warnOfTables(client, tables, output, [end.warning])
  if (!includesStop(range)) await checkAfter(program, end.deleted)
  return end.deleted
}

async function checkAfter (program: ProgramGuard, deleted: number): Promise<void> {
  await program.checkStillStopped().catch((error: unknown) => {
    throw partialFailure(error, deleted, `it deleted ${counted(deleted, 'key')}`)
  })
}
