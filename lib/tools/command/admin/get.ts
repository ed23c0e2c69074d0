import { toJson } from '../../../add-ons/archive/dump.ts'
import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import { duration } from '../../../add-ons/monitor/format.ts'
import { command, UsageError } from '../command.ts'
import { Encoding, keyOptions, KeySpace, valueOption } from './keys.ts'
import { sourceHelp, sourceOptions, withData } from './source.ts'

export const get = command({
  summary: 'Prints the value of a key.',
  notes: `${sourceHelp} The exit code is 1 if there is no such key.`,
  words: 'NODE KEY',
  options: {
    ...keyOptions,
    ...valueOption,
    raw: { what: 'print exactly the stored bytes, for a file or a pipe' },
    ...sourceOptions
  },
  examples: [
    ['get db1:9000 ann --sublevel users', 'from the running cluster'],
    ['get ./db1 00ff17 --key-encoding hex --raw > photo.jpg', 'a binary key, from a stopped node']
  ],
  async run ([node = '', text = ''], options, output) {
    const [keys, values] = [new KeySpace(options), new Encoding('value-encoding', options['value-encoding'])]
    const key = keys.read(text)
    if (options.raw && (output.isJson || options['value-encoding'] !== undefined)) {
      throw new UsageError('--raw cannot be combined with --json or --value-encoding')
    }
    if (options.raw && output.isTerminal) throw new UsageError('--raw is for a file or a pipe, not for a terminal')
    const found = await withData(node, options, output, async data => await data.get(key))
    const shown = { key: keys.encoding.json(keys.local(toJson(key))) }
    if (found === null) {
      if (output.isJson) await output.print({ ...shown, value: null }, '')
      else output.note(`There is no key ${keys.describe(key)}`)
      return false
    }
    const { value, ttlMs } = found
    if (options.raw) await output.write(bytesOf(value))
    else await output.print({ ...shown, value: values.json(value), ttlMs }, values.showMultiline(value))
    if (ttlMs !== undefined && !output.isJson) output.note(`It expires in ${duration(ttlMs)}`)
    return true
  }
})
