import type { HeldLock } from '../../../add-ons/http-api/protocol.ts'
import { command } from '../command.ts'
import { formatTable } from '../text-table.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { labelOf } from './members.ts'

export const locks = command({
  summary: 'Shows which node or client holds each lock, and how many callers wait for it.',
  notes: `${nodeHelp} A lock is freed when its holder releases it or shuts down, or some seconds after a crash.`,
  words: 'NODE',
  options: nodeOptions,
  examples: [['locks db1:9000', 'where the nightly job runs']],
  async run ([node = ''], options, output) {
    const held: HeldLock[] = []
    await (await AdminClient.of(node, options)).call('locks', {}, lock => { held.push(lock) })
    if (output.isJson) for (const lock of held) await output.print(lock, '')
    else if (held.length === 0) await output.print(null, 'No lock is held')
    else {
      const rows = held.map(({ name, holder, waiting }) => [holder && labelOf(holder), waiting, name])
      await output.print(null, formatTable(['holder', 'waiting', 'lock'], rows, Infinity))
    }
    return true
  }
})
