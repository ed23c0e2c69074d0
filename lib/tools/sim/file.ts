import type { Random } from './random.ts'

/** The unit of atomic disk writes. */
export const SECTOR_BYTES = 512

/** A file's contents. Unwritten sectors are zeros. */
export interface FileImage {
  readonly size: number
  readonly sectors: ReadonlyMap<number, Uint8Array>
}

/** A file's contents, either in the page cache or on stable storage. */
export class FileContent implements FileImage {
  size: number
  readonly sectors: Map<number, Uint8Array>
  /** Counts changes that may force a sequential reader to restart, such as a write before the previous one's end. */
  rewrites = 0
  /** Counts all writes. */
  writes = 0
  #end = 0

  constructor ({ size, sectors }: FileImage) {
    this.size = size
    this.sectors = new Map(sectors)
  }

  /** Returns fewer bytes at the end of the file. */
  read (position: number, length: number): Uint8Array {
    const bytes = new Uint8Array(Math.max(0, Math.min(length, this.size - position)))
    for (let sector = sectorOf(position); sector * SECTOR_BYTES < position + bytes.length; sector++) {
      const found = this.sectors.get(sector)
      if (found === undefined) continue
      const at = sector * SECTOR_BYTES - position
      bytes.set(found.subarray(Math.max(0, -at), bytes.length - at), Math.max(0, at))
    }
    return bytes
  }

  onWritten (position: number, length: number): void {
    this.writes++
    if (position < this.#end) this.rewrites++
    this.#end = position + length
  }
}

/** A simulated file. After a power cut, each sector may hold any content that it has had since its last sync. */
export class SimFile {
  readonly memory: FileContent
  readonly stable: FileContent
  /** The unsynced versions of each sector, oldest first. */
  readonly #unsynced = new Map<number, Uint8Array[]>()
  /** Sectors marked clean after a failed fsync. Later fsyncs skip them unless they are rewritten. */
  readonly #falselyClean = new Set<number>()

  /** `stable`: whether the image is already durable. */
  constructor (image: FileImage, stable: boolean) {
    this.memory = new FileContent(image)
    this.stable = new FileContent(stable ? image : { size: 0, sectors: new Map() })
  }

  /** Sectors are replaced, never changed, so that images can share them. */
  write (position: number, bytes: Uint8Array): void {
    const { sectors } = this.memory
    for (let sector = sectorOf(position); sector * SECTOR_BYTES < position + bytes.length; sector++) {
      const content = new Uint8Array(SECTOR_BYTES)
      content.set(sectors.get(sector) ?? content)
      const at = sector * SECTOR_BYTES - position
      content.set(bytes.subarray(Math.max(0, at), at + SECTOR_BYTES), Math.max(0, -at))
      sectors.set(sector, content)
      const versions = this.#unsynced.get(sector)
      if (versions === undefined) this.#unsynced.set(sector, [content])
      else versions.push(content)
      this.#falselyClean.delete(sector)
    }
    this.memory.onWritten(position, bytes.length)
  }

  /** Makes the sectors of this range durable. */
  settle (position: number, length: number): void {
    for (let sector = sectorOf(position); sector * SECTOR_BYTES < position + length; sector++) this.#settle(sector)
    this.stable.onWritten(position, length)
  }

  /** Simulates a successful fsync. */
  sync (): void {
    for (const sector of this.#unsynced.keys()) if (!this.#falselyClean.has(sector)) this.#settle(sector)
    this.stable.size = this.memory.size
    this.stable.rewrites++
  }

  /**
   * Simulates a failed fsync. Each affected sector randomly stays dirty, is marked clean without being written, or
   * reverts to its content on disk.
   */
  failSync (random: Random, position = 0, length = this.memory.size): void {
    for (const sector of [...this.#unsynced.keys()]) {
      if (sector < sectorOf(position) || sector * SECTOR_BYTES >= position + length) continue
      const fate = random.below(3)
      if (fate === 1) this.#falselyClean.add(sector)
      if (fate !== 2) continue
      this.#restore(sector, this.stable.sectors.get(sector))
      this.#unsynced.delete(sector)
      this.#falselyClean.delete(sector)
    }
    this.memory.rewrites++
  }

  /** Simulates a power cut, and returns how many sectors lost their latest content. */
  cutPower (random: Random): number {
    let lost = 0
    for (const [sector, versions] of this.#unsynced) {
      const kept = random.below(versions.length + 1)
      if (kept < versions.length) lost++
      this.#restore(sector, versions[kept - 1] ?? this.stable.sectors.get(sector))
    }
    this.#falselyClean.clear()
    if (this.stable.size < this.memory.size) {
      this.memory.size = this.stable.size + random.below(this.memory.size - this.stable.size + 1)
    }
    if (this.#unsynced.size > 0) this.memory.rewrites++
    this.sync()
    return lost
  }

  /** Captures the file, including unsynced writes. */
  image (): FileImage {
    return { size: this.memory.size, sectors: new Map(this.memory.sectors) }
  }

  #restore (sector: number, content: Uint8Array | undefined): void {
    if (content === undefined) this.memory.sectors.delete(sector)
    else this.memory.sectors.set(sector, content)
  }

  #settle (sector: number): void {
    const content = this.memory.sectors.get(sector)
    if (content === undefined) this.stable.sectors.delete(sector)
    else this.stable.sectors.set(sector, content)
    this.#unsynced.delete(sector)
  }
}

function sectorOf (position: number): number {
  return Math.floor(position / SECTOR_BYTES)
}
