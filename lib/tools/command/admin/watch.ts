import { codes } from '../../../base/errors.ts'
import type { Written } from '../../../add-ons/http-api/protocol.ts'
import { duration } from '../../../add-ons/monitor/format.ts'
import { decodeFeedCursor } from '../../../replicator/feeds/feed-cursor.ts'
import { command, UsageError, wholeNumberOf } from '../command.ts'
import { printableInLine, printableJson } from '../printable.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { boundOptions, Encoding, keyOptions, KeySpace, rangeFields, valueOption } from './keys.ts'

export const watch = command({
  summary: 'Shows the writes to a key or a range as they happen, whichever node makes them.',
  notes: `${nodeHelp} The command never skips a write: if it cannot continue, it exits with 2, ` +
    'and says where to resume.',
  words: 'NODE [KEY]',
  options: {
    ...boundOptions,
    ...keyOptions,
    ...valueOption,
    since: {
      value: 'POSITION', what: 'resume after a position printed by an earlier watch of the same range (default: now)'
    },
    limit: { value: 'N', what: 'exit after N writes' },
    ...nodeOptions
  },
  examples: [
    ['watch db1:9000 --sublevel orders', 'until Ctrl-C'],
    ['watch db1:9000 migration/done --limit 1', 'waits for the next write to one key']
  ],
  async run ([node = '', key], options, output) {
    const [keys, values] = [new KeySpace(options), new Encoding('value-encoding', options['value-encoding'])]
    if (key !== undefined && Object.keys(boundOptions).some(name => name in options)) {
      throw new UsageError('Give a key or a range, not both')
    }
    const range = keys.range(key === undefined ? options : { ...options, gte: key, lte: key })
    const what = key === undefined ? `all keys${keys.describeRange(options)}` : keys.describe(keys.read(key))
    let left = wholeNumberOf('limit', options.limit) ?? Infinity
    const client = await AdminClient.of(node, options, 'data')

    const formatJson = ({ position, time, changes }: Written): string => `${printableJson({
      position,
      time: new Date(time),
      changes: changes.map(({ type, key, value, ...others }) =>
        ({ type, key: keys.encoding.json(keys.local(key)), value: value && values.json(value), ...others }))
    })}\n`
    const formatText = ({ time, changes }: Written): string => changes.map(({ type, key, value, ttlMs, ephemeral }) => [
      new Date(time).toISOString(),
      printableInLine(type),
      keys.encoding.show(keys.local(key)),
      ...value === undefined ? [] : [values.show(value)],
      ...ttlMs !== undefined ? [`(expires in ${duration(ttlMs)})`] : ephemeral === true ? ['(ephemeral)'] : []
    ].join('\t') + '\n').join('')

    let position = options.since
    try {
      for await (const lines of client.stream('watch', { ...rangeFields(range), since: options.since })) {
        if (position === undefined) output.note(`Watching ${what}`)
        const writes = lines.filter(({ changes }) => changes.length > 0).slice(0, left)
        await output.write(writes.map(output.isJson ? formatJson : formatText).join(''))
        if ((left -= writes.length) === 0) break
        position = lines.at(-1)?.position
      }
    } catch (error) {
      if (position !== undefined && isResumable(position, error)) {
        output.note(printableInLine(`To resume, on any node, add --since ${position}`))
      }
      throw error
    }
    return true
  }
})

/** Whether a watch that failed with `error` can resume at `position`. */
function isResumable (position: string, error: unknown): boolean {
  try {
    // Check only the position's syntax, not its range.
    decodeFeedCursor(position, [new Uint8Array(0), new Uint8Array(0)])
  } catch {
    return false
  }
  return (error as { code?: unknown }).code !== codes.archiveGap
}
