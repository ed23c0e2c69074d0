import { isFullDisk } from '../base/shortage.ts'
import type { Files } from './files.ts'
import type { FileKind, Segment } from './segment.ts'
import { fileName, parseName } from './segment.ts'

const SPARES_MAX = 2

interface LogFile {
  readonly name: string
  readonly sequence: number
}

/** Manages the log's segment files, and the spares: preallocated or recycled files for future segments. */
export class LogDirectory {
  readonly #files: Files
  readonly #segmentBytes: number
  /** The next unused file number. */
  #next = 1
  #spares: string[] = []
  #preparing = false
  /** Whether a spare did not fit on the disk. None is tried until the next segment. */
  #lacksRoom = false
  /** The tail of the serial queue of background work. */
  #background: Promise<void> = Promise.resolve()
  /** The first error, after which the log refuses writes. */
  failure: { readonly error: unknown } | null = null

  constructor (files: Files, segmentBytes: number) {
    this.#files = files
    this.#segmentBytes = segmentBytes
  }

  get hasSpares (): boolean {
    return this.#spares.length > 0
  }

  /** Returns an unused file number. Call `list()` first. */
  takeNumber (): number {
    return this.#next++
  }

  async list (kind: FileKind): Promise<LogFile[]> {
    const files = (await this.#files.list()).map(name => ({ name, ...parseName(name) }))
    for (const { sequence = 0 } of files) this.#next = Math.max(this.#next, sequence + 1)
    return files.filter(file => file.kind === kind).map(({ name, sequence = 0 }) => ({ name, sequence }))
  }

  /** Durably creates the segment's file, from a spare if possible. Its content is arbitrary. */
  async make ({ name, size }: Segment): Promise<void> {
    const isUsual = size === this.#segmentBytes
    // A spare may be in preparation.
    if (isUsual && this.#spares.length === 0) await this.#background
    const spare = isUsual ? this.#spares.shift() : undefined
    if (spare !== undefined) await this.#files.rename(spare, name)
    else await this.#files.create(name, size)
    this.#lacksRoom = false
  }

  /** Atomically and durably creates a file that begins with `chunks`. */
  async makeWhole ({ name, sequence, size }: Segment, chunks: readonly Uint8Array[]): Promise<void> {
    const unnamed = fileName(sequence, 'spare')
    await this.#files.create(unnamed, size)
    const file = await this.#files.open(unnamed)
    try {
      await file.write(chunks, 0)
    } finally {
      await file.close()
    }
    await this.#files.rename(unnamed, name)
  }

  /** Preallocates a spare in the background, so that no append waits for one. */
  prepareSpare (): void {
    if (this.#spares.length > 0 || this.#preparing || this.#lacksRoom) return
    this.#preparing = true
    this.inBackground(async () => {
      const name = fileName(this.#next++, 'spare')
      if (this.#spares.length === 0) await this.#createSpare(name)
      this.#preparing = false
    })
  }

  /** Recycles or deletes segments that no durable state refers to. */
  free (segments: readonly Segment[]): void {
    for (const { name, sequence, size } of segments) {
      this.inBackground(async () => {
        if (size !== this.#segmentBytes || this.#spares.length >= SPARES_MAX) return await this.#files.remove(name)
        const spare = fileName(sequence, 'spare')
        await this.#files.rename(name, spare)
        this.#spares.push(spare)
      })
    }
  }

  /** Reuses the spares of an earlier run. Syncs them, since they may be only in the page cache. */
  async adoptSpares (): Promise<void> {
    for (const { name } of await this.list('spare')) {
      if (this.#spares.includes(name)) continue
      if (this.#spares.length < SPARES_MAX && await this.#files.size(name) === this.#segmentBytes) {
        await this.#sync(name)
        this.#spares.push(name)
      } else await this.#files.remove(name)
    }
  }

  /** Deletes all spares, including those still being created or recycled. */
  async removeSpares (): Promise<void> {
    await this.#background
    this.#spares = []
    for (const { name } of await this.list('spare')) await this.#files.remove(name)
  }

  /** Removes all segments but these. */
  async keep (names: readonly string[]): Promise<void> {
    for (const { name } of await this.list('log')) if (!names.includes(name)) await this.#files.remove(name)
  }

  async destroy (): Promise<void> {
    await this.keep([])
    for (const { name } of await this.list('spare')) await this.#files.remove(name)
    await this.#files.removeDirectory()
  }

  inBackground (work: () => Promise<void>): void {
    this.#background = this.#background.then(work).catch((error: unknown) => { this.failure ??= { error } })
  }

  /** Resolves when nothing is under way in the background. */
  settled (): Promise<void> {
    return this.#background
  }

  /** Ignores a full disk, because spares are optional. */
  async #createSpare (name: string): Promise<void> {
    try {
      await this.#files.create(name, this.#segmentBytes)
      this.#spares.push(name)
    } catch (error) {
      if (!isFullDisk(error)) throw error
      this.#lacksRoom = true
      await this.#files.remove(name)
    }
  }

  async #sync (name: string): Promise<void> {
    const file = await this.#files.open(name)
    try {
      await file.sync()
    } finally {
      await file.close()
    }
  }
}
