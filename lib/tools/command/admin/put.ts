import { buffer } from 'node:stream/consumers'
import { toJson } from '../../../add-ons/archive/dump.ts'
import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import { duration } from '../../../add-ons/monitor/format.ts'
import { WrittenTables } from '../../../add-ons/table/table-prefixes.ts'
import { command, durationOf } from '../command.ts'
import { base64, AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { confirm, partialFailure, yesOption } from './confirm.ts'
import { dataOf } from './data.ts'
import { Encoding, keyOptions, KeySpace, shortened, valueOption } from './keys.ts'
import { ProgramGuard } from './program-guard.ts'
import { queueGuardOf } from './queue-warning.ts'
import { assertNoIndexedRow, warnOfTables } from './table-warning.ts'

export const put = command({
  summary: 'Writes a key. Asks for confirmation before replacing a value.',
  notes: `${nodeHelp} If VALUE is -, it is read from standard input, byte for byte. It refuses to change a queue, ` +
    'or a row of a table with indexes.',
  words: 'NODE KEY VALUE',
  options: {
    ...keyOptions,
    ...valueOption,
    ttl: { value: 'TIME', what: 'the key expires after this time: 90s, 15m, 12h, 30d, 8w' },
    'if-absent': { what: 'write only if the key does not exist; otherwise exit with 1' },
    ...yesOption,
    ...nodeOptions
  },
  examples: [
    ['put db1:9000 maintenance on --ttl 30m', 'a flag for half an hour'],
    ['put db1:9000 ann - --sublevel photos --yes < ann.jpg', 'a file as the value']
  ],
  async run ([node = '', keyText = '', valueText = ''], options, output) {
    const [keys, values] = [new KeySpace(options), new Encoding('value-encoding', options['value-encoding'])]
    const [key, ttlMs, ifAbsent] = [keys.read(keyText), durationOf('ttl', options.ttl), options['if-absent']]
    const client = await AdminClient.forChange(node, options, 'data')
    const input = valueText === '-' ? await buffer(output.input as AsyncIterable<Uint8Array>) : null
    const isRaw = input !== null && options['value-encoding'] === undefined
    const value = isRaw ? input : values.read(input?.toString() ?? valueText)

    const program = new ProgramGuard(client)
    await program.checkKeys([key])
    await queueGuardOf(client).check([{ key, value }])
    await assertNoIndexedRow(client, key)
    const old = await dataOf(client).get(key)
    if (old !== null && !ifAbsent && (!value.equals(bytesOf(old.value)) || (old.ttlMs ?? ttlMs) !== undefined)) {
      const lasting = (ms: number | undefined): string => ms === undefined ? '' : ` (expires in ${duration(ms)})`
      const plan = `This replaces the value of ${keys.describe(key)}\n` +
        `  old: ${shortened(values.show(old.value))}${lasting(old.ttlMs)}\n` +
        `  new: ${shortened(values.show(toJson(value)))}${lasting(ttlMs)}`
      if (!await confirm(output, plan, options.yes)) return false
      await program.checkKeys([key])
    }
    const entries = [{ key: base64(key), value: base64(value), ttlMs }]
    const { written, warning } = await client.call('put', { entries, ifAbsent })
    await program.checkStillStopped().catch((error: unknown) => {
      throw partialFailure(error, written, 'it wrote the key')
    })
    await output.print({ written }, written === 1 ? `Wrote ${keys.describe(key)}` : `${keys.describe(key)} exists`)
    if (written === 1) await warnOfTables(client, new WrittenTables().add(key), output, [warning])
    return written === 1
  }
})
