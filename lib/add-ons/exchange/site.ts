import { successorOf } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { WaitOptions } from '../../base/wait.ts'
import { Conditions } from '../../base/wait.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import { isLegacyOwnKey } from '../../store/own-keys.ts'
import type { OutgoingDelta, Receipt, Replica, SiteSummary } from './delta-transport.ts'
import { DataChecks, UncheckedError } from './data-checks.ts'
import type { StepDraft } from './draft.ts'
import { EditQueue } from './edits.ts'
import { DeltaReader, exportLatest } from './export.ts'
import { applyInbox, restoreInbox, receivePiece } from './inbox.ts'
import type { GroupCache } from './local.ts'
import { versionLocalWrites } from './local.ts'
import { checkHeader, checkPiece } from './model/admission.ts'
import type { Header, Remainder } from './model/delta.ts'
import { canContinue, decodePiece, ID_BYTES } from './model/delta.ts'
import type { Head } from './model/head.ts'
import { beginAudit, isConsistent } from './model/head.ts'
import type { Vector } from './model/vector.ts'
import { covers, EMPTY, intersection } from './model/vector.ts'
import type { RawSnapshot } from '../../replicator/kernel/raw-snapshot.ts'
import { interruptedIn, remainderFor } from './parked.ts'
import type { ReusedDots } from './rollback.ts'
import { replaceDots, reusedBy, rollbackError, unsentWarning } from './rollback.ts'
import type { Scope } from './scope.ts'
import type { Work } from './steps.ts'
import { newHead, SiteSteps } from './steps.ts'
import { runUpkeep, listedFrom, nextDue, wipe } from './upkeep.ts'
import { onSent } from './writer.ts'

/** After this many transaction conflicts, an import stores its versions and updates the user's keys later. */
const CONFLICTS_MAX = 3
/** A version's overhead in a delta. */
const ITEM_BYTES = 24

/** Runs when a step has nothing more urgent. Returns null to be retried in the next step. */
type Task<Result> = (draft: StepDraft, attempt: number) => Promise<Result | null>

export interface SiteListener {
  onHead (head: Head): void
  onRollback (error: ReplicatorError): void
}

/** One exchange on one node, while its database is open: decides what each step does. */
export class Site implements Replica {
  readonly steps: SiteSteps
  readonly edits: EditQueue = new EditQueue(this)
  revision = 0
  /** The newest head that this node has seen. */
  head: Head | null = null
  /** Whether the log may soon be truncated past the stored cursor, so the next step must store the head. */
  isLate = false
  readonly #kernel: Kernel
  readonly #scope: Scope
  readonly #changed: Conditions
  readonly #checks: DataChecks
  readonly #groupCache: GroupCache = { group: null }
  /** The queued `settle()`, which callers share until it starts. */
  #settling: Promise<Head> | null = null
  /** Dots to replace after a rollback. Until then, the site neither sends nor imports. */
  #reused: ReusedDots[] = []
  #rollback = new AbortController()

  /** No step starts after `signal` aborts. */
  constructor (kernel: Kernel, scope: Scope, signal: AbortSignal, listener?: SiteListener) {
    this.#kernel = kernel
    this.#scope = scope
    this.#changed = new Conditions(scope.env)
    this.#checks = new DataChecks(kernel, scope, signal)
    this.steps = new SiteSteps(kernel, scope, signal, {
      onHead: head => {
        this.head = head
        if (head.scan === null) this.#checks.mayRescan = false
        listener?.onHead(head)
      },
      onRetired: (writer, verdict) => {
        if (verdict === 'unsent') return kernel.warn(unsentWarning(scope.name, writer))
        const reused = reusedBy(writer)
        if (reused !== null) this.#reused.push(reused)
        listener?.onRollback(rollbackError(scope.name, writer))
        this.#rollback.abort()
        this.#rollback = new AbortController()
      }
    })
  }

  /** Aborts at the next detected rollback, after which earlier vectors may contain dots that no site will receive. */
  get rollback (): AbortSignal { return this.#rollback.signal }

  get name (): string { return this.#scope.name }

  get site (): string { return this.#scope.site }

  get cluster (): string { return this.#kernel.cluster }

  get members (): number { return this.#kernel.members }

  get env (): Scope['env'] { return this.#scope.env }

  /** Called after a write to the exchanged range or the head. */
  onChange (): void {
    this.revision++
    this.#changed.check()
  }

  observe (vector: Vector): void {
    if (this.steps.observe(vector)) this.onChange()
  }

  changed (revision: number, options?: WaitOptions): Promise<boolean> {
    return this.#changed.until(() => this.revision !== revision, options)
  }

  /** Runs steps until all earlier local writes have versions, and returns a consistent head. */
  settle (): Promise<Head> {
    const { current } = this.steps
    if (current !== null && this.#isSettled(current) && !this.isLate) return Promise.resolve(current)
    this.#settling ??= this.steps.exclusive(async () => { this.#settling = null }).then(async () => {
      for (let target: number | undefined; ;) {
        const { head, snapshot } = await this.#step(null)
        target ??= snapshot.position
        assertNotHeld(head, this.name)
        if (this.#isSettled(head) && head.place.first > target) return head
      }
    })
    return this.#settling
  }

  async summary (): Promise<SiteSummary> {
    const { vector, bytes, keys, inbox, parked = [] } = await this.settle()
    const arriving = inbox && { id: inbox.id, pieces: inbox.pieces }
    return { vector, bytes: bytes + keys * ITEM_BYTES, inbox: arriving, parked: parked.map(({ id }) => id) }
  }

  unpark (id: string): Promise<number> { return this.perform(draft => restoreInbox(draft, id)) }

  async export (since: Vector, id = this.env.randomBytes(ID_BYTES).toHex()): Promise<OutgoingDelta | null> {
    for (;;) {
      const head = await this.settle()
      if (covers(since, head.vector)) return null
      const { latest } = this.steps
      const isLatest = latest?.draft.head.stamp === head.stamp
      const quick = isLatest ? exportLatest(latest, this.#headerOf(head, since, id)) : null
      if (quick !== null) return quick
      await this.#checks.beforeExport(since, head.vector)
      const outgoing = await this.steps.export(snapshot => this.#exportAt(snapshot, since, id))
      if (outgoing !== null) return outgoing
    }
  }

  check (header: Header): void { checkHeader(header, this.#scope) }

  get hasInterrupted (): boolean {
    return this.#scope.canPark && this.head !== null && interruptedIn(this.head).length > 0
  }

  remainder (sender: Vector): Promise<Remainder | null> {
    return this.steps.exclusive(() => this.steps.read(async snapshot => {
      const stored = await this.steps.heads.at(snapshot)
      return stored?.head.wiping === null ? await remainderFor(snapshot, this.#scope.keys, stored.head, sender) : null
    }))
  }

  async exportRemainder (remainder: Remainder): Promise<OutgoingDelta | null> {
    const { since, rest } = remainder
    const open = async (snapshot: RawSnapshot): Promise<OutgoingDelta | null> => {
      const { head } = await this.steps.heads.at(snapshot) ?? {}
      if (head === undefined || !this.#isSettled(head) || !canContinue(remainder, head)) return null
      const header = this.#headerOf(head, since, this.env.randomBytes(ID_BYTES).toHex())
      return new DeltaReader(snapshot, this.#scope, header, head.offset, rest)
    }
    for (let head = await this.settle(); canContinue(remainder, head); head = await this.settle()) {
      if (covers(since, head.vector)) break
      await this.#checks.beforeExport(since, head.vector)
      const outgoing = await this.steps.export(open)
      if (outgoing !== null) return outgoing
    }
    return null
  }

  async receive (header: Header, bytes: Uint8Array, continues?: Remainder): Promise<Receipt> {
    const piece = decodePiece(bytes)
    this.observe(header.vector)
    let isChecked = false
    const receipt = await this.perform(async draft => {
      // Check inside the step, where the site's schema is known.
      this.check(header)
      if (!isChecked) checkPiece(header, piece, this.#scope, isLegacyOwnKey)
      isChecked = true
      return await receivePiece(draft, header, piece, bytes, continues)
    })
    if (receipt !== 'applied') return receipt
    const head = covers(this.head?.vector ?? EMPTY, header.vector) ? this.head as Head : await this.settle()
    if (head.lists.pending.count > 0) await this.showAll('pending')
    // The site may have been reset meanwhile.
    return covers(head.vector, header.vector) ? receipt : 'stale'
  }

  /** Runs all due maintenance, and returns the milliseconds until more is due. */
  async upkeep (): Promise<number> {
    for (;;) {
      const { head, author } = await this.perform(async draft => {
        await runUpkeep(draft)
        return draft
      })
      const waitMs = nextDue(head, this.#scope) - author.now
      if (waitMs > 0) return waitMs
    }
  }

  /** Updates the user's key for each listed row. A conflicting batch is halved, so a hot key blocks no others. */
  async showAll (list: 'pending' | 'conflicts'): Promise<void> {
    let from: Uint8Array | null = this.#scope.range[0]
    while (from !== null) {
      const start: Uint8Array = from
      ;({ from } = await this.perform(async (draft, attempt): Promise<{ from: Uint8Array | null } | null> => {
        const share = this.#scope.batchKeys / 2 ** attempt
        const limit = Math.ceil(share)
        const keys = draft.head.lists[list].count === 0 ? [] : await listedFrom(draft, list, start, limit)
        if (keys.length === 0) return { from: null }
        const isHot = share < 2 ** -CONFLICTS_MAX
        const last = keys[isHot ? 0 : await draft.show(await draft.load(keys)) - 1]
        return last === undefined ? null : { from: successorOf(last) }
      }))
    }
  }

  /** Resumes an exchange that a mass deletion has suspended. */
  async accept (): Promise<void> {
    await this.settle().catch((error: ReplicatorError) => { if (error.code !== codes.exchangeHeld) throw error })
    await this.steps.run(async draft => {
      if (draft.head.isHeld) draft.isDirty = true
      draft.head.isHeld = false
      return undefined
    })
  }

  /** Deletes the exchange's records and, for a reset, the user's data. If interrupted, any later step continues. */
  async wipe (kind: 'reset' | 'purge'): Promise<void> {
    let { head } = await this.steps.run(draft => this.#wipe(draft), kind)
    while (head.wiping !== null) {
      // Another node may have finished the wipe.
      const work: Work = async draft => draft.head.wiping === null ? undefined : await this.#wipe(draft)
      ;({ head } = await this.steps.run(work, kind === 'purge' ? kind : null))
    }
  }

  /** Runs steps until one has done the task. */
  async perform<Result> (task: Task<Result>): Promise<Result> {
    for (;;) {
      const { head, result } = await this.#step(task)
      assertNotHeld(head, this.name)
      if (result !== null) return result
    }
  }

  async #step<Result> (
    task: Task<Result> | null
  ): Promise<{ head: Head, snapshot: RawSnapshot, result: Result | null }> {
    let result: Result | null = null
    let progress = null as { before: ReusedDots, after: ReusedDots | null } | null
    const { head, snapshot } = await this.#runChecked(async (draft, attempt) => {
      const { head } = draft
      result = progress = null
      draft.isDirty ||= this.isLate
      this.isLate = false
      if (head.wiping !== null) return await this.#wipe(draft)
      const wasAuditing = head.audit !== null
      // Count the deletions made while the exchange was not running: they may be accidental.
      if (this.head === null) beginAudit(head)
      const isCurrent = await versionLocalWrites(draft, this.#groupCache, this.#checks)
      draft.isDirty ||= wasAuditing
      if (!isCurrent || head.isHeld) return undefined
      const [reused] = this.#reused
      if (reused !== undefined) progress = { before: reused, after: await replaceDots(draft, reused) }
      else if (head.inbox?.next != null) await applyInbox(draft, head.inbox, head.inbox.next)
      else if (task !== null) result = await task(draft, attempt)
      if (attempt < CONFLICTS_MAX) await draft.show([...draft.joined])
      return undefined
    })
    // Record progress only after the commit. A step that started meanwhile repeats the batch harmlessly.
    const { before, after } = progress ?? {}
    if (before !== undefined) this.#reused = this.#reused.flatMap(each => each === before ? after ?? [] : each)
    return { head, snapshot, result }
  }

  #isSettled (head: Head): boolean { return isConsistent(head) && this.#reused.length === 0 }

  async #runChecked (work: Work): Promise<StepDraft> {
    for (;;) {
      try {
        return await this.steps.run(work)
      } catch (error) {
        if (!(error instanceof UncheckedError)) throw error
      }
      await this.#checks.beforeRescan()
    }
  }

  async #wipe (draft: StepDraft): Promise<'erase' | undefined> {
    if (!await wipe(draft)) return undefined
    if (draft.head.wiping === 'purge') return 'erase'
    Object.assign(draft.head, newHead(draft.snapshot, this.#scope))
    return undefined
  }

  /** Returns null if a concurrent step has left no consistent head, or nothing to send. */
  async #exportAt (snapshot: RawSnapshot, known: Vector, id: string): Promise<OutgoingDelta | null> {
    const { head } = await this.steps.heads.at(snapshot) ?? {}
    if (head === undefined || !this.#isSettled(head) || covers(known, head.vector)) return null
    return new DeltaReader(snapshot, this.#scope, this.#headerOf(head, known, id), head.offset)
  }

  #headerOf ({ vector, horizon }: Head, known: Vector, id: string): Header {
    const { name, range, site, schema } = this.#scope
    const since = intersection(vector, known)
    onSent(this.steps.writer, vector)
    return { id, name, range, schema: schema.current, site, since, vector, horizon }
  }
}

function assertNotHeld ({ isHeld }: Head, name: string): void {
  if (!isHeld) return
  throw new ReplicatorError(
    codes.exchangeHeld,
    `Most keys of the exchange ${JSON.stringify(name)} were deleted while it was not running: ` +
      'call accept() to delete them at all sites, or reset() to get them back'
  )
}
