import { createHash, randomUUID } from 'node:crypto'
import { lstat, readdir, readlink, rename, symlink, unlink } from 'node:fs/promises'
import type { Tickets } from '../base/tickets.ts'

/** Nobody redeems the tickets of deleted databases, so a user keeps only this many: the newest. */
export const TICKETS_MAX = 1000
const TICKET_NAME = /^quorum-level-[0-9a-f]{32}(-[0-9a-f-]{36})?$/

/**
 * Tickets for the database in this directory that last until the machine restarts: symbolic links in `/dev/shm`, which
 * no disk snapshot or container image holds. Null on other systems than Linux.
 */
export function sharedMemoryTickets (directory: string, store = '/dev/shm'): Tickets | null {
  if (process.platform !== 'linux') return null
  const pathOf = (name: string): string =>
    `${store}/quorum-level-${createHash('sha256').update(`${directory}\0${name}`).digest('hex').slice(0, 32)}`
  const take = async (path: string): Promise<string | null> => {
    // Of several processes, only one can rename it.
    const own = `${path}-${randomUUID()}`
    await rename(path, own)
    const [{ uid }, text] = await Promise.all([lstat(own), readlink(own)]).finally(() => unlink(own))
    return uid === process.geteuid?.() ? text : null
  }
  // Where /dev/shm is missing or forbidden, the ticket is lost, which its user allows for.
  return {
    issue: (name, text) => symlink(text, pathOf(name)).then(() => dropOldest(store)).catch(() => {}),
    redeem: name => take(pathOf(name)).catch(() => null)
  }
}

async function dropOldest (store: string): Promise<void> {
  const paths = (await readdir(store)).filter(name => TICKET_NAME.test(name)).map(name => `${store}/${name}`)
  if (paths.length <= TICKETS_MAX) return
  // Other processes may redeem or drop a ticket meanwhile.
  const found = await Promise.allSettled(paths.map(async path => ({ path, link: await lstat(path) })))
  const own = found
    .flatMap(result => result.status === 'fulfilled' ? [result.value] : [])
    .filter(({ link }) => link.isSymbolicLink() && link.uid === process.geteuid?.())
    .sort((a, b) => b.link.mtimeMs - a.link.mtimeMs)
  await Promise.allSettled(own.slice(TICKETS_MAX).map(({ path }) => unlink(path)))
}
