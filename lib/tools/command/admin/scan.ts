import type { Entry } from '../../../add-ons/http-api/protocol.ts'
import { counted } from '../../../add-ons/monitor/format.ts'
import { command, wholeNumberOf } from '../command.ts'
import { printableJson } from '../printable.ts'
import { boundOptions, Encoding, keyOptions, KeySpace, valueOption } from './keys.ts'
import { sourceHelp, sourceOptions, withData } from './source.ts'

export const scan = command({
  summary: 'Lists the entries of a range, from one snapshot.',
  notes: `${sourceHelp} Each output line has a key, a tab and a value.`,
  words: 'NODE',
  options: {
    ...boundOptions,
    ...keyOptions,
    ...valueOption,
    limit: { value: 'N', what: 'at most N entries' },
    reverse: { what: 'the last key first' },
    keys: { what: 'print only the keys' },
    count: { what: 'print only the number of entries' },
    ...sourceOptions
  },
  examples: [
    ['scan db1:9000 --prefix orders/ --reverse --limit 10', 'the last ten orders'],
    ['scan db1:9000 --sublevel sessions --count', 'how many keys a sublevel has']
  ],
  async run ([node = ''], options, output) {
    const [keys, values] = [new KeySpace(options), new Encoding('value-encoding', options['value-encoding'])]
    const [range, limit] = [keys.range(options), wholeNumberOf('limit', options.limit)]
    const keysOnly = options.keys || options.count
    const format = ({ key, value }: Entry): string => {
      const local = keys.local(key)
      return output.isJson
        ? `${printableJson({ key: keys.encoding.json(local), value: keysOnly ? undefined : values.json(value) })}\n`
        : `${keys.encoding.show(local)}${keysOnly ? '' : `\t${values.show(value)}`}\n`
    }
    const isCounting = options.count || output.isFile
    let count = 0
    await withData(node, options, output, async data => {
      for await (const entries of data.scan({ range, limit, reverse: options.reverse, keysOnly })) {
        count += entries.length
        if (!options.count) await output.write(entries.map(format).join(''))
        if (isCounting) output.count(() => counted(count, 'key'))
      }
    }).catch((error: Error) => {
      if (count > 0) error.message = `The result is incomplete: ${error.message}`
      throw error
    })
    if (options.count) await output.print({ count }, String(count))
    else if (count === 0 && output.isTerminal) output.note(`There are no keys${keys.describeRange(options)}`)
    return true
  }
})
