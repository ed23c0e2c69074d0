import { randomUUID } from 'node:crypto'
import type { FileHandle } from 'node:fs/promises'
import { open, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import createDebug from 'debug'
import { readTextChunks } from '../../files/disk.ts'

const debug = createDebug('quorum-level:archive')

const PARTITIONS = 16
const MEMORY_BYTES = 2 ** 20
/** The memory cost of an entry, excluding its text. */
const ENTRY_BYTES = 64

/**
 * A map of strings in bounded memory, which is first written and then read once. What exceeds the memory is appended
 * to temporary files, partitioned by a hash of the key. Each partition is read through another such map. The files are
 * unlinked before they are written. Keys and values must contain neither tabs nor line breaks.
 */
export class SpillingMap {
  readonly #directory: string
  readonly #depth: number
  readonly #files: FileHandle[] = []
  /** The changes since the last spill. */
  readonly #changes = new Map<string, string>()
  #bytes = 0
  #bytesMax: number

  constructor (directory: string, bytesMax: number = MEMORY_BYTES, depth: number = 0) {
    this.#directory = directory
    this.#bytesMax = bytesMax
    this.#depth = depth
  }

  /** If this returns a promise, await it before the next call. */
  set (key: string, value: string): Promise<void> | undefined {
    const before = this.#changes.get(key)
    if (before !== undefined) this.#bytes -= bytesOf(key, before)
    this.#changes.set(key, value)
    this.#bytes += bytesOf(key, value)
    // Never spill a single entry: partitioning cannot shrink it.
    return this.#bytes > this.#bytesMax && this.#changes.size > 1 ? this.#spill() : undefined
  }

  /** Visits each entry, in no particular order. */
  async drain (visit: (key: string, value: string) => void): Promise<void> {
    if (this.#files.length > 0 && this.#bytesMax < Infinity) await this.#spill()
    for (const [key, value] of this.#changes) visit(key, value)
    for (const file of this.#files) {
      const partition = new SpillingMap(this.#directory, this.#bytesMax, this.#depth + 1)
      try {
        await partition.#load(file)
        // This frees the file's space on the disk before the next partition needs its own.
        await file.close()
        await partition.drain((key, value) => { if (!this.#changes.has(key)) visit(key, value) })
      } finally {
        await partition.close()
      }
    }
  }

  /** Frees the temporary files. Always call this, even after an error. */
  async close (): Promise<void> {
    await Promise.all(this.#files.splice(0).map(file => file.close()))
  }

  /** Loads a partition, ignoring a torn last line. Avoids `readLines()`, which costs a promise per line. */
  async #load (file: FileHandle): Promise<void> {
    let rest = ''
    for await (const chunk of readTextChunks(file)) {
      const lines = (rest + chunk).split('\n')
      rest = lines.pop() as string
      for (const line of lines) {
        const tab = line.indexOf('\t')
        const spilled = this.set(line.slice(0, tab), line.slice(tab + 1))
        if (spilled !== undefined) await spilled
      }
    }
  }

  async #spill (): Promise<void> {
    if (this.#files.length === 0 && !await this.#createFiles()) return
    const texts = this.#files.map(() => '')
    for (const [key, value] of this.#changes) {
      texts[partitionOf(key, this.#depth)] += `${key}\t${value}\n`
    }
    const results = await Promise.allSettled(this.#files.map((file, i) => file.writeFile(texts[i] as string)))
    const failed = results.find(result => result.status === 'rejected')
    if (failed !== undefined) return this.#stopSpilling(failed.reason as Error)
    this.#changes.clear()
    this.#bytes = 0
  }

  /** The changes stay in memory from now on, and override what the files have. */
  #stopSpilling ({ message }: Error): void {
    debug('temporary files cannot be written, so the entries stay in memory: %s', message)
    this.#bytesMax = Infinity
  }

  /** Returns false on failure, as on a read-only file system. All entries then stay in memory. */
  async #createFiles (): Promise<boolean> {
    try {
      while (this.#files.length < PARTITIONS) {
        const path = join(this.#directory, `quorum-level-spill-${randomUUID()}`)
        this.#files.push(await open(path, 'wx+', 0o600))
        await unlink(path)
      }
      return true
    } catch (error) {
      this.#stopSpilling(error as Error)
      await this.close()
      return false
    }
  }
}

function bytesOf (key: string, value: string): number {
  return ENTRY_BYTES + key.length + value.length
}

/** Unlike with a CRC, keys that collide at one depth are spread at the next. */
function partitionOf (key: string, depth: number): number {
  let hash = Math.imul(depth + 1, 0x85ebca6b)
  for (let i = 0; i < key.length; i++) {
    hash = Math.imul(hash ^ key.charCodeAt(i), 0x9e3779b1)
    hash ^= hash >>> 15
  }
  return (hash >>> 0) % PARTITIONS
}
