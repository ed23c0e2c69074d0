/** An archive of several files, with all that a restore writes: keys, idempotency keys and records of an exchange. */
import { MemoryLevel } from 'memory-level'
import { Replicator } from '../../../index.ts'
import type { Folder } from '../../../lib/add-ons/archive/index.ts'
import { archive } from '../../../lib/add-ons/archive/index.ts'
import { hiddenKey } from '../../../lib/replicator/kernel/hidden.ts'
import { requireKernel } from '../../../lib/replicator/kernel/kernel.ts'
import type { SimProcess } from '../../../lib/tools/sim/process.ts'
import { folderOf } from './share.ts'

/** Each has the value `OLD`. */
export const KEYS = Array.from({ length: 12 }, (_, i) => `key ${String(i).padStart(2, '0')}`)
export const OLD = 'old'
export const RECORD = hiddenKey('exchange', 'record')

export async function makeBackup (keysPerFile: number): Promise<Map<string, Uint8Array>> {
  const files = new Map<string, Uint8Array>()
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  const backup = archive(replicator, folderOf(files))
  await backup.flush()
  await requireKernel(replicator).hidden.write([{ type: 'put', key: RECORD, value: Buffer.from(OLD) }])
  for (let at = 0; at < KEYS.length; at += keysPerFile) {
    const puts = KEYS.slice(at, at + keysPerFile).map(key => ({ type: 'put', key, value: OLD } as const))
    await db.batch(puts, { idempotencyKey: `batch ${at}` })
    await backup.flush()
  }
  await backup.close()
  await db.close()
  return files
}

/** The files as a process reads them, each after `delayMs()`. What it stores, nobody sees. */
export function backupOn (process: SimProcess, files: Map<string, Uint8Array>, delayMs = () => 1): Folder {
  const folder = folderOf(new Map(files))
  const pass = (): Promise<void> => new Promise(resolve => { process.setTimer(resolve, delayMs()) })
  return { ...folder, read: name => pass().then(() => folder.read(name)) }
}
