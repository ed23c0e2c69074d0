/** What an application does on all nodes, and only one at a time: see `test/cluster/jobs.test.ts`. */
import { appendFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import type { ClassicLevel } from 'classic-level'
import type { DatabaseReplicator } from '../../../index.ts'
import type { Lock } from '../../../lib/add-ons/lock/index.ts'
import { runOnOne } from '../../../lib/add-ons/lock/index.ts'
import type { NodeConfig } from './messages.ts'

type Worker = DatabaseReplicator<ClassicLevel<string, string>>
type Counted = { count: number, position?: string }

/** What is outside of the cluster: one line a second, by whoever does it. */
export function ticksFile (directory: string): string {
  return join(directory, 'ticks')
}

export async function work (replicator: Worker, { name, location }: NodeConfig): Promise<void> {
  const tick = async (signal: AbortSignal, lock: Lock): Promise<void> => {
    for (let second = 0; !signal.aborted;) {
      // A timer may be some milliseconds early.
      second = Math.max(second, Math.floor(Date.now() / 1000)) + 1
      await wait(second * 1000 - Date.now())
      if (lock.held) appendFileSync(ticksFile(dirname(location)), `${second} ${name} ${lock.token}\n`)
    }
  }
  await Promise.all([again(replicator, 'tick', tick), again(replicator, 'count', signal => count(replicator, signal))])
}

/** Also after an error: a write may have taken too long. */
async function again (replicator: Worker, name: string, job: (signal: AbortSignal, lock: Lock) => Promise<void>): Promise<void> {
  while (replicator.status !== 'closed' && replicator.status !== 'failed') {
    await runOnOne(replicator, name, job).catch(async () => { await wait(100) })
  }
}

/** Counts the writes in the sublevel `texts`, each of which puts one key. The result and how far it has come are written at once. */
async function count (replicator: Worker, signal: AbortSignal): Promise<void> {
  const read = (json: string | undefined): Counted => json === undefined ? { count: 0 } : JSON.parse(json) as Counted
  let { position: since } = read(await replicator.db.get('count'))
  for await (const item of replicator.changes({ db: replicator.db.sublevel('texts'), since, signal })) {
    const written = item.changes === undefined ? item.entries : item.changes
    await replicator.transaction(async (tx) => {
      const { count, position } = read(await tx.get('count'))
      if (position !== since) throw new Error('Another node counts')
      tx.put('count', JSON.stringify({ count: count + written.length, position: item.position }))
    })
    since = item.position
  }
}
