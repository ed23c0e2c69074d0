/** The add-ons of the generated life-cycle test: each is started at some moment, and has to follow what comes after. */
import { MemoryLevel } from 'memory-level'
import { archive, restore } from '../../lib/add-ons/archive/index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import type { DatabaseReplicator } from '../../lib/replicator/replicator.ts'
import { MemoryFolder } from '../unit/add-ons/archive/memory-folder.ts'
import { eventually } from './toolkit.ts'

export interface AddOn {
  /** Called when the database is open again and has taken a write. Rejects unless the add-on works. */
  works?: () => Promise<unknown>
  /** Called after the last shutdown. Settles only if the add-on has ended, and resolves with what is wrong. */
  ended: (acknowledged: readonly string[]) => Promise<string | null>
}

export const addOns: Record<string, (replicator: DatabaseReplicator<any>) => AddOn> = {
  archive (replicator) {
    const folder = new MemoryFolder()
    const backup = archive(replicator, folder, { onError: () => {} })
    let hasWorked = false
    return {
      async works () {
        await backup.flush()
        hasWorked = true
      },
      async ended (acknowledged) {
        const [closed] = await Promise.allSettled([backup.close()])
        if (!hasWorked) return null
        if (closed.status === 'rejected') return `the archive is behind: ${closed.reason.message}`
        const into = new MemoryLevel()
        await restore({ folder, into, ttl: false })
        return (await into.getMany([...acknowledged])).includes(undefined) ? 'the archive lacks a write' : null
      }
    }
  },

  exchange (replicator) {
    const sites = exchange(replicator, { db: replicator.db, folder: new MemoryFolder(), onError: () => {} })
    return {
      works: () => sites.flush(),
      async ended () {
        // One that was started on a closed database is refused its task a turn later.
        await eventually(() => sites.stats().status === 'stopped', 10_000)
        await sites.close()
        return null
      }
    }
  },

  liveStream (replicator) {
    const streams = live(replicator, { secret: 'sixteen bytes or more', onError: () => {} })
    const shape = { user: '', db: replicator.db }
    const request = (): Promise<Response> => streams.response(new Request('http://127.0.0.1/'), shape)
    const read = request().then(response => response.text())
    return {
      async works () {
        const { status, body } = await request()
        await body?.cancel()
        if (status !== 200) throw new Error(`a new live stream gets ${status}`)
      },
      async ended () {
        await read
        return streams.size === 0 ? null : 'a live stream is open'
      }
    }
  },

  heldLock (replicator) {
    const asked = Promise.allSettled([acquire(replicator, 'held')])
    return {
      async ended () {
        const [lock] = await asked
        if (lock.status === 'rejected') return /^LEVEL_/.test(lock.reason.code) ? null : lock.reason.stack
        return lock.value.signal.aborted ? null : 'a lock is still held'
      }
    }
  }
}
