import { createHash, randomUUID } from 'node:crypto'
import { lstat, readlink, rename, symlink, unlink } from 'node:fs/promises'
import type { Tickets } from '../base/tickets.ts'

/**
 * Tickets for the database in this directory that last until the machine restarts: symbolic links in `/dev/shm`, which
 * no disk snapshot or container image holds. Null on other systems than Linux.
 */
export function sharedMemoryTickets (directory: string): Tickets | null {
  if (process.platform !== 'linux') return null
  const pathOf = (name: string): string =>
    `/dev/shm/quorum-level-${createHash('sha256').update(`${directory}\0${name}`).digest('hex').slice(0, 32)}`
  const take = async (path: string): Promise<string | null> => {
    // Of several processes, only one can rename it.
    const own = `${path}-${randomUUID()}`
    await rename(path, own)
    const [{ uid }, text] = await Promise.all([lstat(own), readlink(own)]).finally(() => unlink(own))
    return uid === process.geteuid?.() ? text : null
  }
  // Where /dev/shm is missing or forbidden, the ticket is lost, which its user allows for.
  return {
    issue: (name, text) => symlink(text, pathOf(name)).catch(() => {}),
    redeem: name => take(pathOf(name)).catch(() => null)
  }
}
