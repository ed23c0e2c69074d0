/** The guest's data disks, in memory. Every write can be undone. */
import { closeSync, ftruncateSync, openSync, writeSync } from 'node:fs'

/** XFS needs 300 MiB. */
export const DISK_BYTES = 320 * 1024 * 1024

export interface Write {
  readonly disk: number
  readonly offset: number
  readonly data: Buffer
}

export class Disks {
  readonly #images: Buffer[] = []
  readonly #undo: Write[] = []

  /** Returns a view, which later writes change. */
  read (disk: number, offset: number, length: number): Buffer {
    return (this.#images[disk] ??= Buffer.alloc(DISK_BYTES)).subarray(offset, offset + length)
  }

  write ({ disk, offset, data }: Write): void {
    const target = this.read(disk, offset, data.length)
    if (target.equals(data)) return
    this.#undo.push({ disk, offset, data: Buffer.from(target) })
    data.copy(target)
  }

  /** Undoes all writes that are made during `action`. */
  async temporarily<T> (action: () => Promise<T>): Promise<T> {
    const { length } = this.#undo
    try {
      return await action()
    } finally {
      for (const { disk, offset, data } of this.#undo.splice(length).reverse()) data.copy(this.read(disk, offset, data.length))
    }
  }

  /** Saves a disk as a sparse file. */
  save (disk: number, path: string): void {
    const file = openSync(path, 'w')
    ftruncateSync(file, DISK_BYTES)
    for (const { offset, data: { length } } of this.#undo.filter(write => write.disk === disk)) {
      writeSync(file, this.read(disk, offset, length), 0, length, offset)
    }
    closeSync(file)
  }
}
