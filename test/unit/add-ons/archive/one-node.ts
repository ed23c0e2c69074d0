import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import type { DatabaseReplicator } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import type { ArchiveOptions } from '../../../../lib/add-ons/archive/index.ts'
import type { MemoryFolder } from './memory-folder.ts'

export type Texts = MemoryLevel<string, string>

/** A node without peers, as long as the test lasts. */
export function alone (t: Test, options = {}): { db: Texts, replicator: DatabaseReplicator<Texts> } {
  const db: Texts = new MemoryLevel()
  const replicator = Replicator(db, options)
  t.teardown(async () => {
    await replicator.close()
    await db.close()
  })
  return { db, replicator }
}

export async function contents (db: Texts): Promise<string> {
  return (await db.iterator().all()).map(entry => entry.join('=')).join(' ')
}

export async function restored (folder: MemoryFolder, options: { to?: Date | string | number, branch?: string, key?: string } = {}): Promise<string> {
  const into: Texts = new MemoryLevel()
  await restore({ folder, into, ...options })
  return await contents(into)
}

/** Ends the archive of what was written so far, and begins another one. */
export async function round (replicator: DatabaseReplicator<Texts>, folder: MemoryFolder, write: () => Promise<unknown>, options: ArchiveOptions = {}): Promise<void> {
  const kept = archive(replicator, folder, options)
  await write()
  await kept.flush()
  await kept.close()
}
