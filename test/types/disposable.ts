/** What the manual ends with `await using`. */
import { MemoryLevel } from 'memory-level'
import { Replicator } from '../../index.ts'
import { archive } from '../../lib/add-ons/archive/index.ts'
import { acquire } from '../../lib/add-ons/lock/index.ts'

export async function run (): Promise<void> {
  await using replicator = Replicator(new MemoryLevel())
  await using lock = await acquire(replicator, 'invoices')
  await using backup = archive(replicator, 'backup')
  console.log(lock.held, backup.stats())
}
