import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { BatchWriter } from '../../../add-ons/archive/batches.ts'
import { readEntries, ttlOf } from '../../../add-ons/archive/entries.ts'
import { IgnoredMembers } from '../../../add-ons/archive/load-warnings.ts'
import type { Put } from '../../../add-ons/http-api/protocol.ts'
import { counted } from '../../../add-ons/monitor/format.ts'
import { WrittenTables } from '../../../add-ons/table/table-prefixes.ts'
import { AdminError, command, UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { base64, AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { partialFailure, confirm, yesOption } from './confirm.ts'
import { KeySpace, sublevelOption } from './keys.ts'
import { AffectedQueues } from './queue-warning.ts'
import { warnOfTables } from './table-warning.ts'

export const load = command({
  summary: 'Imports a dump into the running cluster.',
  notes: `${nodeHelp} All of FILE is validated before the first write, unless FILE is - (standard input). ` +
    'A load is not atomic: repeat it if it is interrupted. It does not update the indexes of tables.',
  words: 'NODE FILE',
  options: {
    ...sublevelOption,
    'if-absent': { what: 'do not overwrite existing keys' },
    ttl: { what: 'apply the TTLs that dump --ttl saved in the file' },
    ...yesOption,
    ...nodeOptions
  },
  examples: [
    ['load db1:9000 users.ndjson --sublevel users --ttl --if-absent', 'only the missing keys'],
    ['load db1:9000 - --ttl --yes < shop.ndjson', 'from standard input']
  ],
  async run ([node = '', file = ''], options, output) {
    const keys = new KeySpace(options)
    const client = await AdminClient.forChange(node, options, 'data')
    const ifAbsent = options['if-absent']
    const name = file === '-' ? 'standard input' : file
    if (file === '-' && !options.yes) throw new UsageError('Standard input has the entries, so this needs --yes')
    // Detect a wrong address or token before reading a large file.
    await client.call('get', { keys: [], local: true })
    const checked = file === '-' ? null : await check(file, options.ttl, output)
    const what = checked === null ? 'the entries' : entriesText(checked.entries)
    const plan = `This writes ${what} of ${name}${keys.where} on ${client.label}, ` +
      `and ${ifAbsent ? 'keeps' : 'overwrites'} the keys that exist`
    if (!await confirm(output, plan, options.yes || checked?.entries === 0)) return false

    let [entries, written, lostTtls] = [0, 0, 0]
    const [tables, queues, ignored] = [new WrittenTables(), new AffectedQueues(), new IgnoredMembers()]
    const warnings = new Set<string | undefined>()
    const batches = new BatchWriter<Put>({
      async batch (entries) {
        const end = await client.call('put', { entries, ifAbsent })
        written += end.written
        warnings.add(end.warning)
      }
    })
    try {
      for await (const entry of readEntries(file === '-' ? output.input : createReadStream(file), ignored.add)) {
        const [key, value] = [keys.prefixed(entry.key), Buffer.from(entry.value)]
        const put = { key: base64(key), value: base64(value), ...options.ttl && ttlOf(entry) }
        const flushed = batches.add(put, key.length + value.length)
        if (!options.ttl && entry.ttlMs !== undefined) lostTtls++
        entries++
        tables.add(key)
        queues.add(key)
        if (flushed === null) continue
        await flushed
        if (checked === null) output.count(() => entriesText(entries))
        else output.progress('loading', Math.min(1, entries / checked.entries))
      }
      await batches.flush()
    } catch (error) {
      if (written > 0) await warnOfTables(client, tables, output, warnings)
      throw partialFailure(withFileName(error, name), written, `it wrote ${entriesText(written)}`)
    } finally {
      if (written > 0) await queues.warnOfWrites(client, output)
    }
    if (ignored.warning !== null) output.note(ignored.warning)
    const kept = entries === written ? '' : `, and kept ${counted(entries - written, 'key')} that existed`
    const lost = lostTtls === 0 ? '' : `\nIgnored the TTL of ${entriesText(lostTtls)}: to keep it, add --ttl`
    const result = { entries, written, ...lostTtls > 0 && { lostTtls } }
    const report = `Wrote ${entriesText(written)}${kept}${lost}`
    await output.print(result, report + await warnOfTables(client, tables, output, warnings))
    return true
  }
})

/** Validates and counts the entries. Returns null for a pipe, which can be read only once. */
async function check (file: string, ttl: boolean, output: Output): Promise<{ entries: number } | null> {
  const found = await stat(file).catch(({ code }: NodeJS.ErrnoException) => {
    throw new UsageError(`${file} cannot be read (${code})`)
  })
  if (found.isDirectory()) throw new UsageError(`${file} is a directory: 'quorum-level dump' makes a file of it`)
  if (!found.isFile()) return null
  let [entries, shown] = [0, 0]
  try {
    for await (const entry of readEntries(createReadStream(file))) {
      const { bytes } = entry
      if (ttl) ttlOf(entry)
      entries++
      if (bytes > shown) output.progress('checking', Math.min(1, (shown = bytes) / found.size))
    }
  } catch (error) {
    throw withFileName(error, file)
  }
  return { entries }
}

function withFileName (error: unknown, name: string): unknown {
  if (!(error instanceof SyntaxError)) return error
  return new AdminError({ message: `In ${name}, ${error.message}`, outcome: 'aborted' })
}

function entriesText (count: number): string {
  return counted(count, 'entry', 'entries')
}
