/** The catalog of a folder's deltas, as of the last listing. Files are immutable, so each header is read once. */
import { isBytes } from '../../../base/bytes.ts'
import type { Replica } from '../delta-transport.ts'
import { damagedError } from '../model/delta.ts'
import type { Vector } from '../model/vector.ts'
import { covers, EMPTY, union } from '../model/vector.ts'
import type { EncryptedFolder } from './encrypted-folder.ts'
import { isDeltaError, CatalogEntry, faultOf, StoredDelta } from './entry.ts'
import type { HeadFile, FilePart } from './files.ts'
import { decodeHead, encodeHead, isIdOf, fileNameOf, parseName, TornFileError } from './files.ts'
import { HeaderPacker } from './packed-vector.ts'
import type { DeliveryTimeout } from './delivery-timeout.ts'
import { reachOf } from './plan.ts'

/** Limits the cache of pieces read from head files, which lasts for one round. */
const CACHED_BYTES_MAX = 16 * 2 ** 20
/** A file that has failed is read again after 1, 2, 4 and at most this many intervals. */
const RETRY_INTERVALS_MAX = 16
/** A round stops retrying after this many files that are still unreadable: the connection is probably down. */
const UNREADABLE_RETRIES_MAX = 3
/** Limits `heard`. The least recently heard site is evicted. */
const SITES_MAX = 1000

/** State derived from the entries, cached until one changes. */
export interface CatalogView {
  readonly entries: readonly CatalogEntry[]
  /** The entries that need attention: unread, failed, incomplete, refused, marked or replaceable. */
  readonly irregular: readonly CatalogEntry[]
  /** The listed deltas that this site does not refuse. */
  readonly deltas: readonly StoredDelta[]
  /** The folder's vector: what an empty site would reach with the usable deltas. */
  readonly reach: Vector
  /** The deltas of this site that are unusable or gone, and whose data the folder lacks. */
  readonly lost: readonly StoredDelta[]
}

export class DeltaCatalog {
  /** The number of refreshes so far. */
  listings = 0
  listedAt = 0
  /** The union of the vectors of all deltas that this node has seen in the folder, and not refused. */
  published: Vector = EMPTY
  /** The wall-clock time when each other site's new data last appeared; null if before the first listing. */
  readonly heard = new Map<string, number | null>()
  readonly #folder: EncryptedFolder
  readonly #replica: Replica
  readonly #timeout: DeliveryTimeout
  readonly #packer = new HeaderPacker()
  readonly #entries = new Map<string, CatalogEntry>()
  /** This site's deltas whose files have disappeared. They are tracked until the folder has their data again. */
  readonly #vanished = new Set<StoredDelta>()
  /** Deltas that are not yet part of `published`, because they are new or refused. */
  readonly #unpublished = new Set<StoredDelta>()
  readonly #failed = new Set<CatalogEntry>()
  readonly #cachedPieces = new Map<CatalogEntry, Uint8Array>()
  #cachedBytes = 0
  readonly #names = new Set<string>()
  #view: CatalogView | null = null
  #measured: CatalogView | null = null

  constructor (folder: EncryptedFolder, replica: Replica, timeout: DeliveryTimeout) {
    this.#folder = folder
    this.#replica = replica
    this.#timeout = timeout
  }

  get view (): CatalogView {
    if (this.#view !== null) return this.#view
    const entries = [...this.#entries.values()]
    const irregular = entries.filter(({ delta, failure }) =>
      delta === null || failure !== null || delta.replacements.size > 0 || !delta.isSound)
    const deltas = entries.map(({ delta, isRefused }) => isRefused ? null : delta).filter(delta => delta !== null)
    const reach = reachOf(deltas.filter(({ isUsable }) => isUsable))
    const isLost = (delta: StoredDelta): boolean => !delta.isReplaced && !covers(reach, delta.vector)
    for (const delta of this.#vanished) if (delta.entry.delta !== null || !isLost(delta)) this.#vanished.delete(delta)
    const lost = [...this.#vanished, ...deltas.filter(delta => delta.entry.isOwn && !delta.isUsable && isLost(delta))]
    return (this.#view = { entries, irregular, deltas, reach, lost })
  }

  async list (): Promise<void> {
    const names = await this.#folder.list()
    this.listedAt = this.#replica.env.now()
    for (const name of names) if (!this.#names.has(name)) this.#setListed(name, true)
    if (this.#names.size > names.size) {
      for (const name of this.#names) if (!names.has(name)) this.#setListed(name, false)
    }
  }

  /** Lists the folder, reads new headers, and retries failed files. `isUrgent` skips their backoff. */
  async refresh (isUrgent: boolean): Promise<void> {
    await this.list()
    this.listings++
    await this.#retry(isUrgent)
    await this.readHeads()
    if (this.view !== this.#measured) this.#measureDelays()
  }

  /** Reads new headers, and rechecks all headers because the site's schema may have changed. */
  async readHeads (): Promise<void> {
    for (const entry of this.#entries.values()) {
      if (entry.isUnread && entry.failure === null) await this.read(entry, 'head')
      if (entry.delta !== null) this.#check(entry.delta)
    }
    this.#publish()
  }

  /** Whether the entry has no failure, or its retry backoff has elapsed. A refused entry is never due. */
  isDue ({ failure }: CatalogEntry): boolean {
    if (failure === null) return true
    const pauseMs = this.#timeout.intervalMs * Math.min(RETRY_INTERVALS_MAX, 2 ** (failure.count - 1))
    return failure.kind !== 'refused' && this.#replica.env.now() >= failure.failedAt + pauseMs
  }

  /** Returns null if the file is gone or unusable. A failure is recorded on the entry. */
  async readPiece ({ entry, pieces }: StoredDelta, number: number): Promise<Uint8Array | null> {
    const piece = this.#cachedPieces.get(entry) ?? await this.read(entry, pieces === 0 ? 'head' : number)
    return isBytes(piece) ? piece : null
  }

  /** Reads one file, and records whether it is intact. Returns a piece, a head file's body, or null on failure. */
  async read (entry: CatalogEntry, part: FilePart): Promise<HeadFile['body'] | null> {
    let body: HeadFile['body']
    try {
      const content = await this.#folder.read(fileNameOf(entry.id, part))
      body = part === 'head' ? this.#onHead(entry, content) : content
    } catch (error) {
      // Another site may have deleted the file. If the folder is unreachable, listing throws and ends the round.
      if (!isDeltaError(error) && entry.failure === null) await this.list()
      if (entry.parts.has(part)) this.onFailed(entry, part, error as Error)
      return null
    }
    const { failure } = entry
    if (failure?.part === part && failure.kind !== 'invalid') {
      if (failure.kind === 'torn') this.#timeout.onLateFile(this.#replica.env.now() - failure.since)
      this.onRecovered(entry)
    }
    entry.verified.add(part)
    if (entry.isMarked) this.#view = null
    return body
  }

  dropPieces (): void {
    this.#cachedPieces.clear()
    this.#cachedBytes = 0
  }

  onFailed (entry: CatalogEntry, part: FilePart, error: Error): void {
    const fault = faultOf(String(this.#folder), fileNameOf(entry.id, part), error)
    const now = this.#replica.env.now()
    const fingerprint = error instanceof TornFileError ? error.fingerprint : fault.kind
    const earlier = entry.failure?.part === part ? entry.failure : null
    const same = earlier?.fingerprint === fingerprint ? earlier : null
    entry.failure = {
      ...fault,
      part,
      fingerprint,
      since: earlier?.kind === fault.kind ? earlier.since : now,
      changedAt: same?.changedAt ?? now,
      count: (same?.count ?? 0) + 1,
      failedAt: now,
      isDamage: same?.isDamage ?? fault.kind === 'invalid'
    }
    this.#failed.add(entry)
    entry.verified.delete(part)
    if (same === null) this.#view = null
  }

  onDamaged ({ failure }: CatalogEntry): void {
    if (failure !== null) failure.isDamage = true
    this.#view = null
  }

  onRecovered (entry: CatalogEntry): void {
    if (entry.failure !== null) this.#view = null
    entry.failure = null
    this.#failed.delete(entry)
  }

  /** Writes a piece file. `attempt` wraps the upload, and may retry it. */
  async createPiece (
    id: string, number: number, piece: Uint8Array, attempt: (create: () => Promise<void>) => Promise<void>
  ): Promise<void> {
    const name = fileNameOf(id, number)
    const sealed = await this.#folder.seal(name, piece)
    await attempt(async () => { await this.#folder.create(name, sealed) })
    this.#setListed(name, true)?.verified.add(number)
  }

  async createHead (head: HeadFile): Promise<StoredDelta> {
    const [name, content] = [fileNameOf(head.header.id, 'head'), encodeHead(head)]
    await this.#folder.create(name, await this.#folder.seal(name, content))
    const entry = this.#setListed(name, true) as CatalogEntry
    entry.verified.add('head')
    const delta = this.#add(entry, head, content.length, true)
    this.#publish()
    return delta
  }

  async createMarker ({ id }: CatalogEntry): Promise<void> {
    await this.#folder.createMarker(fileNameOf(id, 'damaged'))
    this.#setListed(fileNameOf(id, 'damaged'), true)
  }

  async delete ({ id }: CatalogEntry, part: FilePart): Promise<void> {
    await this.#folder.delete(fileNameOf(id, part))
    this.#setListed(fileNameOf(id, part), false)
  }

  /** Reads failed files again, those that have waited longest first. The importer retries content that is invalid. */
  async #retry (isUrgent: boolean): Promise<void> {
    const due = [...this.#failed].flatMap(entry => {
      const { failure, isRefused, delta } = entry
      if (failure === null || isRefused || (failure.kind === 'invalid' && delta !== null)) return []
      return isUrgent || this.isDue(entry) ? { entry, failure } : []
    })
    let unreadable = 0
    for (const { entry, failure } of due.sort((a, b) => a.failure.failedAt - b.failure.failedAt)) {
      if (entry.failure !== failure) continue
      await this.read(entry, failure.part)
      if (entry.failure?.kind === 'unreadable' && ++unreadable === UNREADABLE_RETRIES_MAX) return
    }
  }

  /** Records that a file has appeared or disappeared. Returns null for unrelated files. */
  #setListed (name: string, isListed: boolean): CatalogEntry | null {
    if (isListed) this.#names.add(name)
    else this.#names.delete(name)
    const file = parseName(name)
    if (file === null) return null
    const { id, part } = file
    const entry = this.#entries.get(id) ?? new CatalogEntry(id, isIdOf(id, this.#replica.cluster))
    if (isListed) entry.parts.add(part)
    else entry.parts.delete(part)
    if (isListed && part === 'damaged') entry.verified.clear()
    if (!isListed) {
      entry.verified.delete(part)
      if (part === 'head' || entry.failure?.part === part) this.onRecovered(entry)
      if (part === 'head') this.#remove(entry)
    }
    entry.changedAt = this.#replica.env.now()
    if (entry.parts.size > 0) this.#entries.set(id, entry)
    else this.#entries.delete(id)
    this.#view = null
    return entry
  }

  #onHead (entry: CatalogEntry, content: Uint8Array): HeadFile['body'] {
    const head = decodeHead(content)
    const { header, body } = head
    if (header.id !== entry.id) throw damagedError('its id is not that of its file')
    if (entry.delta !== null) {
      if (isBytes(body) !== (entry.delta.pieces === 0)) throw damagedError('its file was replaced')
      return body
    }
    entry.isOwn &&= header.site === this.#replica.site
    this.#add(entry, head, content.length, false)
    if (entry.failure?.kind === 'invalid') this.onRecovered(entry)
    if (isBytes(body) && this.#cachedBytes + content.length <= CACHED_BYTES_MAX) {
      this.#cachedPieces.set(entry, body)
      this.#cachedBytes += content.length
    }
    return body
  }

  /** Registers a delta. If `isWrittenHere`, it is newer than all listed deltas. */
  #add (entry: CatalogEntry, head: HeadFile, headBytes: number, isWrittenHere: boolean): StoredDelta {
    const [header, { body }] = [this.#packer.pack(head.header), head]
    const { pieces, bytes } = isBytes(body) ? { pieces: 0, bytes: 0 } : body
    const [listing, seenAt] = [this.listings, this.#replica.env.now()]
    const delta = new StoredDelta(entry, { header, pieces, bytes: headBytes + bytes, listing, seenAt })
    for (const { delta: other } of this.#entries.values()) {
      if (other === null) continue
      if (delta.replaces(other, isWrittenHere)) other.replacements.add(delta)
      else if (other.replaces(delta, false)) delta.replacements.add(other)
    }
    for (const other of this.#vanished) if (delta.replaces(other, true)) other.replacements.add(delta)
    this.#unpublished.add(delta)
    this.#view = null
    return (entry.delta = delta)
  }

  #remove (entry: CatalogEntry): void {
    const { delta } = entry
    entry.delta = entry.headerFault = entry.blockedSince = null
    if (delta === null) return
    this.#unpublished.delete(delta)
    for (const other of this.#entries.values()) other.delta?.replacements.delete(delta)
    if (entry.isOwn && !delta.isReplaced) this.#vanished.add(delta)
  }

  #check ({ entry, header }: StoredDelta): void {
    const wasRefused = entry.isRefused
    try {
      this.#replica.check(header)
      entry.headerFault = null
    } catch (error) {
      if (!isDeltaError(error)) throw error
      entry.headerFault = faultOf(String(this.#folder), fileNameOf(entry.id, 'head'), error as Error)
    }
    if (entry.isRefused !== wasRefused) this.#view = null
  }

  #publish (): void {
    const { published: before, heard } = this
    for (const delta of this.#unpublished) {
      if (delta.entry.isRefused) continue
      this.#unpublished.delete(delta)
      this.published = union(this.published, delta.vector)
      this.#replica.observe?.(delta.vector)
      const { site } = delta.header
      // Files that reappear after an outage do not show that their site is active.
      const isNews = delta.listing > 1 && !covers(before, delta.vector)
      if (delta.entry.isOwn || site === this.#replica.site || (heard.has(site) && !isNews)) continue
      heard.delete(site)
      heard.set(site, isNews ? this.#replica.env.wall() : null)
      if (heard.size > SITES_MAX) heard.delete(heard.keys().next().value as string)
    }
  }

  /** Measures delivery delays: how long a delta waited for missing files before it became usable. */
  #measureDelays (): void {
    const { deltas, reach } = this.#measured = this.view
    for (const delta of deltas) {
      const { entry, isComplete, since } = delta
      if (!isComplete || !covers(reach, since)) entry.blockedSince ??= this.listedAt
      else if (entry.blockedSince !== null) {
        if (delta.replacements.size === 0) this.#timeout.onLateFile(this.listedAt - entry.blockedSince)
        entry.blockedSince = null
      }
    }
  }
}
