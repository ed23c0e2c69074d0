import { parsePin, PROGRAM_LOCK, programKeys } from '../../../add-ons/monitor/program-records.ts'
import type { AdminClient } from '../admin/client.ts'
import { confirm } from '../admin/confirm.ts'
import { UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine } from '../printable.ts'
import { readRecord } from './records.ts'

export async function unpin (client: AdminClient, yes: boolean, output: Output): Promise<boolean> {
  const readPin = async (): Promise<string | null> => (await readRecord(client, programKeys.pin))?.toString() ?? null
  const text = await readPin()
  if (text === null) {
    await output.print({ machine: null, paths: [] }, 'The program is not pinned')
    return true
  }
  const { id, name, paths } = parsePin(text)
  await assertInactive(client, id, name)
  const plan = [`This gives up the changes to these files, which only ${name} has:`, ...paths.map(path => `  ${path}`)]
  if (!await confirm(output, plan.map(printableInLine).join('\n'), yes)) return false
  // The machine may have returned during the prompt.
  await assertInactive(client, id, name)
  if (await readPin() !== text) throw new Error('The pin has changed meanwhile, and was not removed')
  await client.call('del', { key: programKeys.pin })
  await output.print({ machine: name, paths }, 'The pin is removed, so any standby may start the program')
  return true
}

/** A running program would keep writing its files, unprotected. */
async function assertInactive (client: AdminClient, id: string, name: string): Promise<void> {
  let isActive = false
  await client.call('locks', {}, lock => { isActive ||= lock.name === PROGRAM_LOCK && lock.holder?.id === id })
  if (!isActive) return
  throw new UsageError(
    `${name} still holds the program. Restart it with the flags that its log names. To give the files up, stop it ` +
      'first. If it has just died, try again in a few seconds'
  )
}
