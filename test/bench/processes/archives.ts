/** An archive of a node, and what is made of it. */
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { DatabaseReplicator } from '../../../index.ts'
import { archive, restore } from '../../../lib/add-ons/archive/index.ts'
import type { Archive } from '../../../lib/add-ons/archive/index.ts'
import type { Level } from './level.ts'
import { openLevel } from './level.ts'

const SAMPLE_MS = 100

export interface ArchiveMethods {
  startArchive (folder: string): Promise<void>
  /** Resolves when everything is in the folder: how far it was behind at worst, and how many bytes the logs take. */
  stopArchive (folder: string): Promise<{ behindMs: number, logBytes: number }>
  /** Reads all entries as bytes, and resolves with their number. */
  readAll (): Promise<number>
  /** Into a new database. Resolves with how long that took. */
  restoreArchive (folder: string, location: string): Promise<number>
}

export function archiveMethods (replicator: DatabaseReplicator<Level>): ArchiveMethods {
  let kept: Archive | null = null
  let timer: NodeJS.Timeout | undefined
  let behindMs = 0
  return {
    async startArchive (folder) {
      const started = kept = archive(replicator, folder, { delayMs: 1000 })
      await started.flush()
      behindMs = 0
      timer = setInterval(() => { behindMs = Math.max(behindMs, started.stats().behindMs) }, SAMPLE_MS)
    },
    async stopArchive (folder) {
      clearInterval(timer)
      await kept?.flush()
      await kept?.close()
      const logs = (await readdir(folder)).filter(name => name.includes('.log.'))
      const sizes = await Promise.all(logs.map(async name => (await stat(join(folder, name))).size))
      return { behindMs, logBytes: sizes.reduce((sum, size) => sum + size, 0) }
    },
    async readAll () {
      const iterator = replicator.db.iterator({ keyEncoding: 'buffer', valueEncoding: 'buffer' })
      while ((await iterator.nextv(1000)).length > 0);
      await iterator.close()
      return iterator.count
    },
    async restoreArchive (folder, location) {
      const into = await openLevel(location)
      const begun = performance.now()
      await restore({ folder, into })
      const ms = performance.now() - begun
      await into.close()
      return ms
    }
  }
}
