import { createHash, randomUUID } from 'node:crypto'
import { lstat, readdir, readlink, rename, symlink, unlink } from 'node:fs/promises'
import { resolve } from 'node:path'

/** A single-use message for the next opening of a database. It is in no backup or copy, and may be lost at any time. */
export interface Ticket {
  readonly text: string
  /**
   * Whether the ticket was issued within `FRESH_MS`, and the clocks show no suspend or restore of the machine since.
   */
  readonly isFresh: boolean
}

export interface Tickets {
  /** Replaces the ticket of this name. Resolves with false if nothing was stored. */
  issue (name: string, text: string): Promise<boolean>
  /** Removes the ticket, so that only one caller gets it. */
  redeem (name: string): Promise<Ticket | null>
}

/** The most tickets per OS user, since those of deleted databases are never redeemed. */
const TICKETS_MAX = 1000
/**
 * Matches the names of ticket files. They must differ from the names that release 0.4.0 looks for, because it would
 * reuse an exchange's writer id without asking the other sites.
 */
const TICKET_NAME = /^quorum-level-ticket-[0-9a-f]{32}(-[0-9a-f-]{36})?$/
const FRESH_MS = 2 * 3_600_000
/**
 * A ticket counts as fresh only if the wall clock, the monotonic clock and its symbolic link's ctime agree on its age
 * within this.
 */
const TOLERANCE_MS = 1000

/** The time since the machine has started, without the time in which it was suspended. */
const monotonicMs = (): number => Number(process.hrtime.bigint() / 1_000_000n)

/**
 * Tickets for the database in this directory that last until the machine restarts: symbolic links in `/dev/shm`, which
 * no disk snapshot or container image holds. Null on other systems than Linux.
 */
export function sharedMemoryTickets (directory: string, store = '/dev/shm'): Tickets | null {
  if (process.platform !== 'linux') return null
  const absolute = resolve(directory)
  const pathOf = (name: string): string =>
    `${store}/quorum-level-ticket-${createHash('sha256').update(`${absolute}\0${name}`).digest('hex').slice(0, 32)}`
  // If /dev/shm is missing, full or forbidden, the ticket is lost, which callers tolerate.
  return {
    async issue (name, text) {
      await Promise.allSettled([dropOldest(store), unlink(pathOf(name))])
      return await symlink(`${Date.now()} ${monotonicMs()} ${text}`, pathOf(name)).then(() => true, () => false)
    },
    redeem: name => take(pathOf(name)).catch(() => null)
  }
}

async function take (path: string): Promise<Ticket | null> {
  // Read the ctime before the rename changes it.
  const { ctimeMs, ino } = await lstat(path)
  // The atomic rename lets only one process redeem the ticket.
  const own = `${path}-${randomUUID()}`
  await rename(path, own)
  const [link, content] = await Promise.all([lstat(own), readlink(own)]).finally(() => unlink(own))
  if (link.uid !== process.geteuid?.() || link.ino !== ino) return null
  const [wall, monotonic, ...words] = content.split(' ')
  const ageMs = monotonicMs() - Number(monotonic)
  const differences = [Date.now() - ageMs - Number(wall), ctimeMs - Number(wall)]
  const isFresh = ageMs >= 0 && ageMs <= FRESH_MS && differences.every(ms => Math.abs(ms) <= TOLERANCE_MS)
  return { text: words.join(' '), isFresh }
}

async function dropOldest (store: string): Promise<void> {
  const paths = (await readdir(store)).filter(name => TICKET_NAME.test(name)).map(name => `${store}/${name}`)
  if (paths.length < TICKETS_MAX) return
  // Other processes may redeem or drop a ticket meanwhile.
  const found = await Promise.allSettled(paths.map(async path => ({ path, link: await lstat(path) })))
  const own = found
    .flatMap(result => result.status === 'fulfilled' ? [result.value] : [])
    .filter(({ link }) => link.isSymbolicLink() && link.uid === process.geteuid?.())
    .sort((a, b) => b.link.mtimeMs - a.link.mtimeMs)
  await Promise.allSettled(own.slice(TICKETS_MAX - 1).map(({ path }) => unlink(path)))
}
