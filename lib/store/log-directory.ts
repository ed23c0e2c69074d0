import { isFullDisk } from '../base/shortage.ts'
import type { Files } from './files.ts'
import type { FileKind, Segment } from './segment.ts'
import { fileName, parseName } from './segment.ts'

/** So many files are kept to be used again. */
const SPARES_MAX = 2

/** A file of a log, as its name tells. */
interface LogFile {
  readonly name: string
  readonly sequence: number
}

/** The files of logs in one directory: segments, and spares, which are made before they are needed, and used again. */
export class LogDirectory {
  readonly #files: Files
  readonly #segmentBytes: number
  /** No file has this number, or a higher one. */
  #next = 1
  #spares: string[] = []
  #preparing = false
  /** A spare has not fitted on the disk, so none is tried until the next segment. */
  #lacksRoom = false
  /** Work that no caller waits for, one after the other. */
  #background: Promise<void> = Promise.resolve()
  /** Of the first thing that failed. */
  failure: { readonly error: unknown } | null = null

  /** `segmentBytes`: the size of a spare. */
  constructor (files: Files, segmentBytes: number) {
    this.#files = files
    this.#segmentBytes = segmentBytes
  }

  get hasSpares (): boolean {
    return this.#spares.length > 0
  }

  /** A number that no file has. `list()` has to come before. */
  takeNumber (): number {
    return this.#next++
  }

  /** All files of a kind, that are a log's by their names. */
  async list (kind: FileKind): Promise<LogFile[]> {
    const files = (await this.#files.list()).map(name => ({ name, ...parseName(name) }))
    for (const { sequence = 0 } of files) this.#next = Math.max(this.#next, sequence + 1)
    return files.filter(file => file.kind === kind).map(({ name, sequence = 0 }) => ({ name, sequence }))
  }

  /** A durable file of this name and size, with anything in it. */
  async make ({ name, size }: Segment): Promise<void> {
    const isUsual = size === this.#segmentBytes
    // One may just be on its way.
    if (isUsual && this.#spares.length === 0) await this.#background
    const spare = isUsual ? this.#spares.shift() : undefined
    if (spare !== undefined) await this.#files.rename(spare, name)
    else await this.#files.create(name, size)
    this.#lacksRoom = false
  }

  /** A durable file that begins with these bytes, which is there as a whole or not at all. */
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

  /** So that no append waits for a file. */
  prepareSpare (): void {
    if (this.#spares.length > 0 || this.#preparing || this.#lacksRoom) return
    this.#preparing = true
    this.inBackground(async () => {
      const name = fileName(this.#next++, 'spare')
      if (this.#spares.length === 0) await this.#createSpare(name)
      this.#preparing = false
    })
  }

  /** Nothing durable says that these are needed. */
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

  /** Spares of an earlier start. They may be only in the memory of the system; whatever they hold is written over. */
  async adoptSpares (): Promise<void> {
    for (const { name } of await this.list('spare')) {
      if (this.#spares.includes(name)) continue
      if (this.#spares.length < SPARES_MAX && await this.#files.size(name) === this.#segmentBytes) {
        await this.#sync(name)
        this.#spares.push(name)
      } else await this.#files.remove(name)
    }
  }

  /** Also those that are being made, or that freed segments are about to become. */
  async removeSpares (): Promise<void> {
    await this.#background
    this.#spares = []
    for (const { name } of await this.list('spare')) await this.#files.remove(name)
  }

  /** Removes all segments but these. */
  async keep (names: readonly string[]): Promise<void> {
    for (const { name } of await this.list('log')) if (!names.includes(name)) await this.#files.remove(name)
  }

  /** Removes everything. */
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

  /** Nothing relies on a spare, so it is no failure if there is no room for one. */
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
