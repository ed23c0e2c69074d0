/** One sync round with a folder: list, import, verify, export, clean up, and report faults. */
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { FolderHost, SiteSummary } from '../delta-transport.ts'
import type { Vector } from '../model/vector.ts'
import { covers, EMPTY } from '../model/vector.ts'
import { DeltaCatalog } from './catalog.ts'
import { Cleaner } from './cleaner.ts'
import type { EncryptedFolder } from './encrypted-folder.ts'
import type { CatalogEntry, Fault } from './entry.ts'
import { faultOf, topicOf } from './entry.ts'
import { Exporter } from './exporter.ts'
import { fileNameOf, WrongKeyError } from './files.ts'
import { Importer } from './importer.ts'
import { memo } from './memo.ts'
import { DeliveryTimeout } from './delivery-timeout.ts'
import { DeltaSpool } from './spool.ts'
import { Verifier } from './verifier.ts'

/** Files arrive in any order, so one that is missing is reported only after this many intervals. */
const GAP_INTERVALS = 300
/** After startup, a site writes nothing for up to this many listings while some, or all, headers are unreadable. */
const [SOME_UNREAD_LISTINGS, ALL_UNREAD_LISTINGS] = [2, 60]

export interface RoundOutcome {
  /** The folder's vector; null if the round has failed before it had listed the folder. */
  readonly reach: Vector | null
  /** The site's vector after the import. */
  readonly vector: Vector
  /** Whether import and export finished without throwing. */
  readonly isDone: boolean
  /** The folder has had files, and lists none: it may be an empty mount point. */
  readonly hasVanished: boolean
  /** The vectors of the deltas still to import, by id; null for an unread header. */
  readonly lacking: ReadonlyMap<string, Vector | null>
  /** Sorted by severity, worst first. */
  readonly faults: readonly Fault[]
}

export class FolderRounds {
  readonly #host: FolderHost
  readonly #folder: EncryptedFolder
  readonly #timeout: DeliveryTimeout
  readonly #catalog: DeltaCatalog
  readonly #importer: Importer
  readonly #verifier: Verifier
  readonly #exporter: Exporter
  readonly #cleaner: Cleaner
  #known: { readonly revision: number, readonly standing: SiteSummary } | null = null
  /** Memoised, so that an idle round compares no vectors. */
  readonly #lacking = memo((vector: Vector, entries: readonly CatalogEntry[]) => entries.filter(entry =>
    entry.delta === null ? entry.isUnread : !entry.isRefused && !covers(vector, entry.delta.vector)))

  constructor (host: FolderHost, folder: EncryptedFolder, intervalMs: number, stop: AbortSignal) {
    const { replica } = host
    this.#host = host
    this.#folder = folder
    this.#timeout = new DeliveryTimeout(replica.env, intervalMs)
    this.#catalog = new DeltaCatalog(folder, replica, this.#timeout)
    this.#importer = new Importer(this.#catalog, replica, stop)
    this.#verifier = new Verifier(this.#catalog, this.#timeout)
    this.#exporter = new Exporter(this.#catalog, replica, new DeltaSpool(host.records), this.#timeout, stop)
    this.#cleaner = new Cleaner(this.#catalog, replica, this.#timeout)
  }

  get heard (): DeltaCatalog['heard'] { return this.#catalog.heard }

  /** Runs one round, and never rejects. `isUrgent` means that a `flush()` is waiting. */
  async run (isUrgent: boolean): Promise<RoundOutcome> {
    const { direction } = this.#host
    const catalog = this.#catalog
    const failures: Fault[] = []
    const onFailure = (error: unknown): void => {
      failures.push({ kind: 'unreadable', error: error as Error, topic: topicOf(error as Error) })
    }
    let [isListed, isDone, vector] = [false, false, EMPTY]
    try {
      if (isUrgent) this.#known = null
      // Do this before listing: it can take minutes on first startup, and the site's schema is unknown until then.
      let summary = await this.#summary()
      ;({ vector } = summary)
      await catalog.refresh(isUrgent)
      isListed = true
      if (direction !== 'push' && await this.#importer.run(vector) !== vector) {
        this.#known = null
        summary = await this.#summary()
        ;({ vector } = summary)
      }
      await this.#verifier.findDamage()
      if (direction !== 'pull') await this.#send(summary, isUrgent)
      isDone = true
    } catch (error) {
      onFailure(error)
    }
    catalog.dropPieces()
    if (!isListed) return { reach: null, vector, isDone, hasVanished: false, lacking: new Map(), faults: failures }

    // A pull-only site may lack write permission. The damaged file is reported anyway.
    await this.#cleaner.mark().catch((error: unknown) => { if (direction !== 'pull') onFailure(error) })
    if (direction !== 'pull') await this.#sweep(vector, isUrgent).catch(onFailure)
    const { entries, irregular, reach } = catalog.view
    const hasVanished = entries.length === 0 && catalog.published.size > 0
    const lacking = direction === 'push' ? [] : this.#lacking(vector, entries)
    const faults = irregular.map(entry => this.#faultOf(entry, vector)).filter(fault => fault !== null)
    faults.sort((a, b) => Number(b.kind === 'refused') - Number(a.kind === 'refused'))
    return {
      reach,
      vector,
      isDone,
      hasVanished,
      lacking: new Map(lacking.map(({ id, delta }) => [id, delta?.vector ?? null])),
      faults: [...failures, ...faults, ...isDone ? this.#gaps(lacking, hasVanished) : []]
    }
  }

  async #summary (): Promise<SiteSummary> {
    const { replica } = this.#host
    const { revision } = replica
    if (this.#known?.revision !== revision) this.#known = { revision, standing: await replica.summary() }
    return this.#known.standing
  }

  async #send (summary: SiteSummary, isUrgent: boolean): Promise<void> {
    const marked = this.#catalog.view.irregular
      .flatMap(({ delta, isMarked, isRefused }) => isMarked && !isRefused ? delta ?? [] : [])
    await this.#verifier.verify(marked.filter(({ vector }) => covers(summary.vector, vector)), isUrgent)
    // Ignore this site's torn head files: one may belong to the upload being resumed.
    if (this.#mayWrite(isUrgent, ({ isOwn, hasTornHead }) => isOwn && hasTornHead)) await this.#exporter.resume()
    if (this.#mayWrite(isUrgent)) await this.#exporter.run(summary, isUrgent)
    await this.#verifier.scrub(summary.vector)
  }

  async #sweep (vector: Vector, isUrgent: boolean): Promise<void> {
    await this.#verifier.verify(this.#cleaner.unverified, isUrgent)
    await this.#cleaner.sweep(vector, this.#exporter.abandoned)
  }

  #mayWrite (isUrgent: boolean, isIgnored = (_entry: CatalogEntry): boolean => false): boolean {
    const { listings, view: { irregular: entries, deltas } } = this.#catalog
    // A site configured without its key must not write plaintext into an encrypted folder.
    const isEncrypted = ({ failure }: CatalogEntry): boolean => failure?.error.cause instanceof WrongKeyError
    if (!this.#folder.hasKey && deltas.length === 0 && entries.some(isEncrypted)) return false
    // One unread header can make the folder seem to lack all data.
    const limit = deltas.length === 0 && !isUrgent ? ALL_UNREAD_LISTINGS : SOME_UNREAD_LISTINGS
    return listings > limit || !entries.some(entry => entry.isUnread && !isIgnored(entry))
  }

  #faultOf ({ delta, headerFault, failure }: CatalogEntry, vector: Vector): Fault | null {
    if (headerFault === null && failure === null) return null
    if (headerFault !== null && (headerFault.error as ReplicatorError).code === codes.exchangeMismatch) {
      return headerFault
    }
    // Ignore faults in deltas that this site does not need.
    if (delta !== null && (this.#host.direction === 'push' || covers(vector, delta.vector))) return null
    // Do not report yet: a torn file may still be copying, and a first read error may come from a stale listing.
    const isCopying = failure?.kind === 'torn' && !failure.isDamage
    return headerFault ?? (isCopying || (failure?.kind === 'unreadable' && failure.count === 1) ? null : failure)
  }

  /** Returns faults for deltas that stay blocked, and for data that the folder has lost. */
  #gaps (lacking: readonly CatalogEntry[], hasVanished: boolean): Fault[] {
    const folder = String(this.#folder)
    const { listedAt } = this.#catalog
    const isOld = (since: number | null): boolean =>
      since !== null && listedAt - since >= GAP_INTERVALS * this.#timeout.intervalMs
    const fault = (topic: string): Fault =>
      ({ kind: 'invalid', topic, error: new ReplicatorError(codes.exchangeDamaged, topic) })
    if (hasVanished) return [fault(`All files of the exchange have vanished from ${folder}`)]
    const blocked = lacking.find(({ blockedSince }) => isOld(blockedSince))
    if (blocked !== undefined) {
      const why = 'files that it depends on are missing. A site that has their data writes them again'
      const cause = new ReplicatorError(codes.exchangeDamaged, why)
      return [{ ...faultOf(folder, fileNameOf(blocked.id, 'head'), cause), topic: why }]
    }
    if (!isOld(this.#exporter.repairs.missingSince)) return []
    return [fault(`Files are missing from ${folder}. If they are not just late, restart this exchange to write them`)]
  }
}
