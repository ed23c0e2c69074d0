/** The restore of a scenario, and the checks of a directory that it has written. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { Job } from './jobs.ts'

const limits = { timeout: 120_000, killSignal: 'SIGKILL' } as const

export function backupOf ({ name }: Job, payload: string): string {
  return `${payload}/backups/${name}`
}

/** The arguments of `node` that restore the job's backup onto the first disk of `top`. */
export function restoreArguments (job: Job, payload: string, top: string): string[] {
  return job.scenario.restore === 'command'
    ? [`${payload}/command.js`, 'restore', backupOf(job, payload), `${top}/0/db`]
    : [`${payload}/restore.js`, job.name, backupOf(job, payload), top]
}

/** An interrupted restore goes on. One that had ended without saying so is refused, and must then be whole. */
export async function repeatRestore (job: Job, payload: string, top: string): Promise<void> {
  await promisify(execFile)(process.execPath, restoreArguments(job, payload, top), limits).catch((error: Error) => {
    if (!error.message.includes('LEVEL_HAS_DATA')) throw error
  })
}

/** Starts `serve` on the first disk of `top`, and stops it once it serves. Returns its output if it refuses, or else null. */
export async function refusalOfServe (payload: string, top: string): Promise<string | null> {
  const [port] = await freePorts(1)
  const flags = ['--bind', '127.0.0.1', '--port', String(port), '--monitor', 'off']
  const child = spawn(process.execPath, [`${payload}/command.js`, 'serve', `${top}/0/db`, ...flags], { ...limits, env: {} })
  const [closed, errors] = [once(child, 'close'), text(child.stderr)]
  let hasServed = false
  for await (const line of createInterface(child.stdout)) {
    if (!line.includes(' serves ')) continue
    hasServed = true
    child.kill()
  }
  await closed
  return hasServed ? null : await errors
}
