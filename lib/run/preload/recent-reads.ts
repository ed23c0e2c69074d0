import { openSync, readSync } from 'node:fs'
import { LEASE_MS, leaseClock } from '../protocol.ts'

/** Few, so that a reply which is never repeated dies young. */
const ENTRIES_MAX = 128
const BYTES_MAX = 2 ** 20
/** Captured before the program can replace them. */
const [read, wallClock] = [readSync, Date.now]

/**
 * The latest reads of one thread, by name. Programs read their schema or their permissions again for each request, or
 * for each item of one. A read is repeated only under the supervisor's lease: see "Shared reads" in `spec/run.md`.
 */
export class RecentReads {
  readonly #fd: number
  readonly #entries = new Map<string, unknown>()
  #bytes = 0
  readonly #record = new Float64Array(2)
  /** The start of the lease, as the file had it before any of the entries was asked for. */
  #start = 0

  constructor (leasePath: string) { this.#fd = openSync(leasePath, 'r') }

  /** Returns the entry only if no write was acknowledged since it was asked for. */
  find<Entry> (name: string): Entry | undefined {
    const entry = this.#entries.get(name)
    if (entry === undefined || this.#isLeased()) return entry as Entry | undefined
    this.forget()
    return undefined
  }

  add<Entry> (name: string, entry: Entry): Entry {
    if (this.#entries.size >= ENTRIES_MAX) this.forget()
    this.#entries.set(name, entry)
    return entry
  }

  /** Counts a reply that an entry may retain. */
  weigh (bytes: number): void {
    if ((this.#bytes += bytes) > BYTES_MAX) this.forget()
  }

  /** Call it before each write of this thread, which the supervisor has not seen yet. */
  forget (): void {
    if (this.#entries.size > 0) this.#entries.clear()
    this.#bytes = 0
  }

  /** The monotonic clock stops while a machine is suspended, and the wall clock can go back, so both count. */
  #isLeased (): boolean {
    const [record, known] = [this.#record, this.#start]
    if (read(this.#fd, record, 0, record.byteLength, 0) < record.byteLength) return false
    const start = this.#start = record[0] as number
    return start === known && isWithinLease(leaseClock() - start) && isWithinLease(wallClock() - (record[1] as number))
  }
}

function isWithinLease (ageMs: number): boolean { return ageMs >= 0 && ageMs < LEASE_MS }
