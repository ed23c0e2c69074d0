import type { SimProcess } from './process.ts'
import type { Random } from './random.ts'

/** How a simulated disk behaves. Changes take effect immediately. */
export interface DiskBehaviour {
  /** The maximum read latency, in milliseconds. */
  readMs: number
  /** The maximum write latency. */
  writeMs: number
  /** The maximum extra latency of an fsync. */
  syncMs: number
  /** The probability that the store rotates its log file before a write. */
  fileChanges: number
  /** Whether a power cut may lose arbitrary unsynced writes, rather than a suffix of each log file. */
  holes: boolean
  /** Whether the store supports explicit snapshots. IndexedDB does not. */
  snapshots: boolean
  /**
   * Whether `getMany()` and `hasMany()` may read a later state than that of their call, as in RocksDB.
   * @defaultValue `false`
   */
  lateReads?: boolean
  /**
   * Whether the store's calls may take effect and finish in any order, as in a busy thread pool.
   * @defaultValue `false`
   */
  reorders?: boolean
  /** The probability that a write fails; it may have reached the disk all the same. */
  failedWrites: number
  failedReads: number
  /** Whether all writes fail without reaching the disk. */
  full: boolean
  /** Whether all disk calls hang. */
  hangs: boolean
}

/** A constructor's disk settings. `holes` and `snapshots` are off if omitted. */
export type GivenBehaviour =
  Omit<DiskBehaviour, 'holes' | 'snapshots'> & Partial<Pick<DiskBehaviour, 'holes' | 'snapshots'>>

export const goodDisk: DiskBehaviour = {
  readMs: 0.2,
  writeMs: 0.2,
  syncMs: 1,
  fileChanges: 0,
  holes: false,
  snapshots: true,
  lateReads: false,
  reorders: false,
  failedWrites: 0,
  failedReads: 0,
  full: false,
  hangs: false
}

const HANG_POLL_MS = 5

/** Simulates the latency, order and failures of one process's disk calls. */
export class DiskCalls {
  readonly behaviour: DiskBehaviour
  readonly random: Random
  readonly #process: SimProcess
  /** The calls blocked by a hanging disk, in order. */
  #hanging: Array<() => void> = []

  constructor (process: SimProcess, random: Random, behaviour: DiskBehaviour) {
    this.#process = process
    this.random = random
    this.behaviour = behaviour
  }

  wait (mostMs: number, leastMs = 0): Promise<void> {
    return new Promise(resolve => {
      this.#process.schedule(leastMs + (mostMs === 0 ? 0 : this.random.skewed(0.01, mostMs)), 'disk', () => {
        this.#answer(resolve)
      })
    })
  }

  checkRead (): void {
    if (this.random.chance(this.behaviour.failedReads)) throw ioError('Input/output error')
  }

  /**
   * Performs a write: `land` makes it visible, and `settle`, unless null, makes it durable. A failed write may still be
   * visible.
   */
  async write<T> (land: () => T, settle: ((landed: T) => void) | null): Promise<void> {
    this.#checkSpace()
    const fails = this.random.chance(this.behaviour.failedWrites)
    if (fails && this.random.chance(0.5)) throw ioError('Input/output error')
    const landed = land()
    if (settle !== null) await this.wait(this.behaviour.syncMs)
    // After a failed fsync, the write's durability is unknown.
    if (fails) throw ioError('Input/output error')
    settle?.(landed)
  }

  /** Simulates an fsync of earlier writes. */
  async sync (settle: () => void): Promise<void> {
    await this.wait(this.behaviour.syncMs)
    this.#checkSpace()
    if (this.random.chance(this.behaviour.failedWrites)) throw ioError('Input/output error')
    settle()
  }

  #checkSpace (): void {
    if (!this.behaviour.full) return
    const message = 'No space left on device'
    throw Object.assign(ioError(message), { cause: new Error(`IO error: the disk: ${message}`) })
  }

  #answer (resolve: () => void): void {
    if (!this.behaviour.hangs && this.#hanging.length === 0) return resolve()
    this.#hanging.push(resolve)
    if (this.#hanging.length === 1) this.#pollHang()
  }

  #pollHang (): void {
    this.#process.schedule(HANG_POLL_MS, 'disk hangs', () => {
      if (this.behaviour.hangs) return this.#pollHang()
      for (const resolve of this.#hanging.splice(0)) resolve()
    })
  }
}

/** Mimics classic-level's I/O errors. */
function ioError (message: string): Error {
  return Object.assign(new Error(message), { code: 'LEVEL_IO_ERROR' })
}
