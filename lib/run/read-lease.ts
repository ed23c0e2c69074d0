import { closeSync, existsSync, openSync, readdirSync, truncateSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { Currency } from '../replicator/kernel/currency.ts'
import { termFiles } from './carrier.ts'
import { LEASE_MS, leaseClock } from './protocol.ts'

const REVOKED = new Float64Array(2)

/**
 * A program outlives a kill of both its supervisor and its guard, with a lease that the restarted node knows nothing
 * of. Call this once the old supervisor cannot renew it, and before the node sends any message.
 */
export function revokeEarlierLeases (directory: string): void {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name, termFiles.lease)
    try {
      if (existsSync(path)) truncateSync(path)
    } catch (error) {
      // The term's folder was deleted meanwhile, which happens only after its program has been killed.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}

/**
 * Lets the program repeat the replies to its reads. The lease is a file, which a thread reads without a round trip, and
 * even while the supervisor is frozen. It has the start of the lease by both clocks, or zeros. See "Shared reads" in
 * `spec/run.md`.
 */
export class ReadLease {
  readonly #node: Pick<Currency, 'lease'>
  #file: { readonly fd: number, readonly onFailure: (error: Error) => void } | undefined
  /** By the monotonic clock; undefined while there is no lease. */
  #start: number | undefined
  /** Whether the program has read since its last write. One that only writes needs no lease. */
  #hasRead = false

  constructor (node: Pick<Currency, 'lease'>) { this.#node = node }

  /** `onFailure` must kill the program before it returns, because a lease could not be revoked. */
  open (path: string, onFailure: (error: Error) => void): void {
    this.#file = { fd: openSync(path, 'wx', 0o600), onFailure }
  }

  close (): void {
    this.#revoke()
    if (this.#file !== undefined) closeSync(this.#file.fd)
    this.#file = undefined
  }

  onRead (): void {
    this.#hasRead = true
    this.#renew()
  }

  /** Call it before the reply to a write, so that the reads which follow that can be shared. */
  onWritten (): void {
    if (this.#hasRead) this.#renew()
    this.#hasRead = false
  }

  #renew (): void {
    const now = leaseClock()
    if (this.#file === undefined || now < (this.#start ?? -Infinity) + LEASE_MS / 2) return
    const wall = Date.now()
    if (!this.#node.lease(LEASE_MS, this.#revoke)) return
    try {
      writeSync(this.#file.fd, Float64Array.of(now, wall), 0, REVOKED.byteLength, 0)
      this.#start = now
    } catch {
      // A full disk only costs the program its sharing.
    }
  }

  readonly #revoke = (): void => {
    if (this.#file === undefined || this.#start === undefined) return
    this.#start = undefined
    try {
      writeSync(this.#file.fd, REVOKED, 0, REVOKED.byteLength, 0)
    } catch (error) {
      this.#file.onFailure(error as Error)
    }
  }
}
