import { randomUUID } from 'node:crypto'
import type { AnyLevel } from '../../base/any-level.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Answer, Progress, Push } from './format.ts'

/** The server's record of one page outbox. */
export interface Device extends Progress {
  /** Counts the transient failures of mutation `n` while the database was writable. */
  failing?: { n: number, count: number, since: number }
  usedAt?: number
}

const DEVICES_MAX = 100
const DEVICE_TTL_MS = 365 * 86_400_000

/** The records of all devices, in the sublevel `devices` of `live()`. */
export class Devices {
  readonly #at: { db: AnyLevel, keyEncoding: 'utf8', valueEncoding: 'json' }

  constructor (db: AnyLevel) {
    this.#at = { db, keyEncoding: 'utf8', valueEncoding: 'json' }
  }

  async progress (user: string, device: string): Promise<Progress | undefined> {
    const { db, ...encodings } = this.#at
    const record = await db.get<string, Device>(keyOf(user, device), encodings)
    return record && progressOf(record)
  }

  get (tx: Transaction, user: string, device: string): Promise<Device | undefined> {
    return tx.get<string, Device>(keyOf(user, device), this.#at)
  }

  async put (tx: Transaction, user: string, device: string, record: Device): Promise<void> {
    await tx.put(keyOf(user, device), { ...record, usedAt: Date.now() }, { ...this.#at, ttlMs: DEVICE_TTL_MS })
  }

  /** Only this method creates records, so a push never mistakes a dropped device for a new one. */
  async register (tx: Transaction, { user, claim }: Push): Promise<Answer> {
    const { device = randomUUID(), done = 0, ageMs = -Infinity } = claim ?? {}
    const receipt = { device, rejected: [] }
    const range = { ...this.#at, gt: keyOf(user, ''), lt: keyOf(user, '~') }
    const known = claim && await this.get(tx, user, device)
    if (known !== undefined) return { receipt, progress: progressOf(known) }
    const all: Array<[key: string, usedAt: number]> = []
    for await (const [key, { usedAt }] of tx.iterator<string, Device>(range)) all.push([key, Number(usedAt)])
    const dropped = all.sort(([, a], [, b]) => b - a).slice(DEVICES_MAX - 1)
    // A record that is gone had expired, or was older than all that remain.
    const remembersMs = dropped[0] === undefined ? DEVICE_TTL_MS : Date.now() - dropped[0][1]
    if (ageMs > remembersMs) return { receipt: 'forgotten', remembersMs }
    for (const [key] of dropped) await tx.del(key, this.#at)
    await this.put(tx, user, device, { n: done, id: '', rejected: [] })
    return { receipt }
  }
}

export function progressOf ({ n, id, from, rejected }: Device): Progress {
  return { n, id, from, rejected }
}

/** JSON quoting keeps one user from being a prefix of another. */
function keyOf (user: string, device: string): string {
  return JSON.stringify(user) + device
}
