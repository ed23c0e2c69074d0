/** The deltas of a folder, as of its last listing. Files never change, so each header is read once. */
import type { Replica } from '../courier.ts'
import { damagedError } from '../model/delta.ts'
import type { Vector } from '../model/vector.ts'
import type { Stored } from './entry.ts'
import { blamesDelta, Entry, faultOf } from './entry.ts'
import type { Head, Part } from './files.ts'
import { decodeHead, encodeHead, nameOf, parseName } from './files.ts'
import { reachOf } from './plan.ts'
import type { Shelf } from './shelf.ts'

/** Pieces that came with their headers are kept for the import of the same round, up to this many bytes. */
const KEPT_BYTES_MAX = 16 * 2 ** 20
/** A file that has failed is read again after 1, 2, 4 and at most this many intervals. */
const RETRY_INTERVALS_MAX = 64

export class Catalog {
  listedAt = 0
  readonly #shelf: Shelf
  readonly #replica: Replica
  readonly #intervalMs: number
  readonly #entries = new Map<string, Entry>()
  readonly #kept = new Map<Entry, Uint8Array>()
  #keptBytes = 0
  #names = new Set<string>()
  #view: { readonly deltas: readonly Stored[], readonly reach: Vector } | null = null

  constructor (shelf: Shelf, replica: Replica, intervalMs: number) {
    this.#shelf = shelf
    this.#replica = replica
    this.#intervalMs = intervalMs
  }

  get entries (): Entry[] { return [...this.#entries.values()] }

  /** The deltas that this site may use or delete. It is the same array until something changes. */
  get deltas (): readonly Stored[] { return this.#viewNow().deltas }

  /** The folder's vector. */
  get reach (): Vector { return this.#viewNow().reach }

  async list (): Promise<void> {
    const names = await this.#shelf.list()
    this.listedAt = this.#replica.env.now()
    for (const name of this.#names) if (!names.has(name)) this.#note(name, false)
    for (const name of names) if (!this.#names.has(name)) this.#note(name, true)
  }

  /** Reads the headers that are new, and asks the replica about all: its schema may have changed. */
  async readHeads (): Promise<void> {
    for (const entry of this.#entries.values()) {
      if (entry.delta === null && entry.parts.has('head') && this.isDue(entry)) await this.#readHead(entry)
      if (entry.delta !== null) this.#check(entry.delta)
    }
  }

  isDue (entry: Entry): boolean {
    return !entry.isDoomed && (entry.fault === null || entry.retryAt <= this.#replica.env.now())
  }

  /** Null if it cannot be read: then the entry has a fault, or the file is gone. */
  async readPiece ({ entry, pieces }: Stored, number: number): Promise<Uint8Array | null> {
    if (pieces > 0) return await this.#read(entry, number, content => content)
    return this.#kept.get(entry) ?? await this.#read(entry, 'head', content => {
      const { body } = decodeHead(content)
      if (!(body instanceof Uint8Array)) throw damagedError('its file was replaced')
      return body
    })
  }

  dropPieces (): void {
    this.#kept.clear()
    this.#keptBytes = 0
  }

  onFailed (entry: Entry, part: Part, error: Error): void {
    const fault = faultOf(String(this.#shelf), nameOf(entry.id, part), error)
    const pauseMs = this.#intervalMs * Math.min(RETRY_INTERVALS_MAX, 2 ** entry.failures++)
    // A damaged file may be one that is still being copied. A refused one stays as it is.
    entry.retryAt = fault.kind === 'refused' ? Infinity : this.#replica.env.now() + pauseMs
    entry.fault = fault
    this.#view = null
  }

  onRead (entry: Entry): void {
    if (entry.fault !== null) this.#view = null
    entry.fault = null
    entry.failures = 0
  }

  /** `attempt` may call its argument several times. */
  async createPiece (
    id: string, number: number, piece: Uint8Array, attempt: (create: () => Promise<void>) => Promise<void>
  ): Promise<void> {
    const name = nameOf(id, number)
    const sealed = await this.#shelf.seal(name, piece)
    await attempt(async () => { await this.#shelf.create(name, sealed) })
    this.#note(name, true)
  }

  async createHead (head: Head): Promise<void> {
    const [name, content] = [nameOf(head.header.id, 'head'), encodeHead(head)]
    await this.#shelf.create(name, await this.#shelf.seal(name, content))
    this.#note(name, true)
    this.#setHead(this.#entries.get(head.header.id) as Entry, head, content.length)
  }

  async createMarker ({ id }: Entry): Promise<void> {
    await this.#shelf.createMarker(nameOf(id, 'damaged'))
    this.#note(nameOf(id, 'damaged'), true)
  }

  /** From now on it counts as gone, even if deleting it fails or listings lag. */
  doom (id: string): void {
    const entry = this.#entries.get(id)
    if (entry !== undefined) entry.isDoomed = true
    this.#view = null
  }

  /** The head first and the marker last, so that what a crash leaves never counts. */
  async delete ({ id, parts }: Entry): Promise<void> {
    const numbers = [...parts].filter(part => typeof part === 'number')
    for (const part of ['head', ...numbers, 'damaged'] as const) {
      if (parts.has(part)) await this.#shelf.delete(nameOf(id, part))
    }
  }

  #viewNow (): { readonly deltas: readonly Stored[], readonly reach: Vector } {
    if (this.#view !== null) return this.#view
    const deltas = this.entries.flatMap(({ delta, isRefused, isDoomed }) => isRefused || isDoomed ? [] : delta ?? [])
    const reach = reachOf(deltas.filter(({ entry }) => entry.isComplete && !entry.isDamaged))
    return (this.#view = { deltas, reach })
  }

  #note (name: string, isListed: boolean): void {
    if (isListed) this.#names.add(name)
    else this.#names.delete(name)
    const file = parseName(name)
    if (file === null) return
    const entry = this.#entries.get(file.id) ?? new Entry(file.id)
    if (isListed) entry.parts.add(file.part)
    else entry.parts.delete(file.part)
    if (!isListed && file.part === 'head') {
      entry.delta = entry.objection = null
      this.onRead(entry)
    }
    entry.changedAt = this.#replica.env.now()
    if (entry.parts.size > 0) this.#entries.set(file.id, entry)
    else this.#entries.delete(file.id)
    this.#view = null
  }

  async #readHead (entry: Entry): Promise<void> {
    await this.#read(entry, 'head', content => {
      const head = decodeHead(content)
      if (head.header.id !== entry.id) throw damagedError('its id is not that of its file')
      this.#setHead(entry, head, content.length)
      if (!(head.body instanceof Uint8Array) || this.#keptBytes + content.length > KEPT_BYTES_MAX) return
      this.#kept.set(entry, head.body)
      this.#keptBytes += content.length
    })
  }

  #setHead (entry: Entry, { header, body }: Head, headBytes: number): void {
    const { pieces, bytes } = body instanceof Uint8Array ? { pieces: 0, bytes: 0 } : body
    entry.delta = { entry, header, pieces, since: header.since, vector: header.vector, bytes: headBytes + bytes }
    this.onRead(entry)
    this.#view = null
  }

  #check ({ entry, header }: Stored): void {
    const wasRefused = entry.isRefused
    try {
      this.#replica.check(header)
      entry.objection = null
    } catch (error) {
      if (!blamesDelta(error)) throw error
      entry.objection = faultOf(String(this.#shelf), nameOf(entry.id, 'head'), error as Error)
    }
    if (entry.isRefused !== wasRefused) this.#view = null
  }

  async #read<Result> (entry: Entry, part: Part, decode: (content: Uint8Array) => Result): Promise<Result | null> {
    try {
      return decode(await this.#shelf.read(nameOf(entry.id, part)))
    } catch (error) {
      // Another site may have compacted it away. If the whole folder is away, this ends the round.
      if (!blamesDelta(error)) await this.list()
      if (entry.parts.has(part)) this.onFailed(entry, part, error as Error)
      return null
    }
  }
}
