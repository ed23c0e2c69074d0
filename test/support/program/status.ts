/** Reads what the monitors of `machines.ts` say about the program. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Status } from '../../../lib/add-ons/monitor/index.ts'
import { eventually } from '../toolkit.ts'
import type { Machine } from './machines.ts'

export async function textAt ({ monitor }: Pick<Machine, 'monitor'>, path: string): Promise<string> {
  return await (await fetch(`http://${monitor}${path}`)).text()
}

/** A node shows no program while it cannot tell, as when its read is slow. Resolves with the first text that matches. */
export async function textWhen (read: () => Promise<string>, pattern: RegExp): Promise<string> {
  let last = ''
  return await eventually(async () => pattern.test(last = await read()) ? last : await delay(100, ''))
    .catch((error: Error) => { throw new Error(`Never ${String(pattern)}: ${last}`, { cause: error }) })
}

/** Resolves with the first status of the machine that meets the condition. */
export async function statusWhen (machine: Pick<Machine, 'monitor'>, condition: (status: Status) => unknown): Promise<Status> {
  let last: Status | undefined
  return await eventually(async () => {
    last = await textAt(machine, '/status.json').then(JSON.parse, () => undefined)
    return last !== undefined && condition(last) ? last : await delay(100, undefined)
  }, 120_000).catch(() => {
    throw new Error(`Never ${String(condition)}: ${JSON.stringify([last?.summary, last?.remarks, last?.program])}`)
  })
}

export function untilStandbys (machine: Machine, count: number): Promise<Status> {
  return statusWhen(machine, ({ program }) => program?.state === 'running' && program.standbys.length === count)
}
