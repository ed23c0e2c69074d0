/** What the manual ends with `await using`. */
import { MemoryLevel } from 'memory-level'
import { Replicator } from '../../index.ts'
import { acquire } from '../../lib/add-ons/lock/index.ts'

export async function run (): Promise<void> {
  await using replicator = Replicator(new MemoryLevel())
  await using lock = await acquire(replicator, 'invoices')
  await using feed = replicator.changes()
  await using listener = await replicator.listen(0)
  console.log(lock.held, await feed.next(), listener.address)
}
