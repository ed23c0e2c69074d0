import { codes } from '../../base/errors.ts'
import { Conditions, onAbort, PositionWaits, retry } from '../../base/wait.ts'
import { requireKernel } from '../../replicator/kernel/kernel.ts'
import type { ArchiveStats } from './archive-options.ts'
import type { History } from './catalog.ts'
import { dropOldCheckpoints } from './checkpoint.ts'
import type { Folder } from '../folders/folder.ts'
import { NOT_PRUNED } from '../handle/not-pruned.ts'
import { GapAlarm } from './gap-alarm.ts'
import { Inventory } from './inventory.ts'
import type { ArchiveUploader } from './uploader.ts'
import { ATTEMPTS } from './uploader.ts'
import type { Reader } from './reader.ts'
import type { Replicated } from './replicated.ts'
import { WriterElection } from './writer-election.ts'
import { Writer } from './writer.ts'

export interface Schedule {
  readonly delayMs: number
  readonly stateEveryMs: number
  prune (history: History): Promise<unknown>
}

/** The minimum and maximum interval at which a standby node lists the folder. */
const POLL_MS = [1000, 60_000] as const
/**
 * The interval for checking that the folder still has all files needed to restore the newest data, as a multiple of
 * `delayMs`. `CHECK_MS` has its minimum and maximum.
 */
const CHECK_DELAYS = 30
const CHECK_MS = [1000, 300_000] as const
/** The time allowed for an upload, before a folder without new files counts as having no writer. */
const UPLOAD_MS = 10_000
/**
 * Failed pruning is retried after as long as it has been failing, within these limits, because each attempt reads a
 * whole snapshot.
 */
const PRUNE_RETRY_MS = [60_000, 86_400_000] as const

/**
 * The archiving loop of every node. Each round checks the folder, and stores missing data if this node is elected, no
 * other node writes, or a caller is waiting. See `spec/archive-writer.md`.
 */
export class Rounds {
  readonly #replicator: Replicated
  readonly #uploader: ArchiveUploader
  readonly #schedule: Schedule
  readonly #inventory: Inventory
  readonly #writer: Writer
  readonly #election: WriterElection
  readonly #gaps: GapAlarm
  readonly #changed: Conditions
  /** The pending `flush()` calls, by sequence number. */
  readonly #flushes: PositionWaits
  #flushCount = 0
  /** An erasure will truncate the log up to this position, so the files must reach it, even without writes. */
  #neededEnd = 0
  /** All writes up to position `number` are confirmed in the folder (-1: none). Later ones were made after `time`. */
  #safe: { readonly number: number, readonly time: number }
  #checkedAt = -Infinity
  /** When this node began waiting for another to write; -Infinity once it has taken over. */
  #waitingSince = 0
  #running = false
  /** The task running alongside log uploads: a periodic snapshot, pruning, or a gap review. */
  #background: Promise<void> | null = null
  /** The latest pruning error, with the times of the first and last consecutive failures. */
  #pruneFailure: { readonly error: Error, readonly first: number, readonly last: number } | null = null
  /** Whether old-style checkpoint keys are deleted, or being deleted. */
  #isCleaned = false
  /** Whether `onError` was notified that another cluster writes to the folder. */
  #isConflictReported = false
  /** The applied position when `close()` was called. */
  #closedAt: number | null = null

  constructor (replicator: Replicated, folder: Folder, reader: Reader, uploader: ArchiveUploader, schedule: Schedule) {
    this.#replicator = replicator
    this.#uploader = uploader
    this.#schedule = schedule
    this.#changed = new Conditions(uploader.timers)
    const wake = (): void => { this.#changed.check() }
    this.#flushes = new PositionWaits(uploader.timers, wake)
    this.#inventory = new Inventory(folder, reader, uploader)
    this.#writer = new Writer(replicator, folder, uploader, this.#inventory, wake)
    this.#election = new WriterElection(replicator, folder.toString(), error => {
      error ? uploader.report(error) : wake()
    })
    this.#gaps = new GapAlarm(requireKernel(replicator), folder.toString(), reader, uploader)
    this.#safe = { number: -1, time: this.#now }
  }

  get #now (): number { return this.#uploader.env.wall() }

  /** Whether the folder is known to have a usable snapshot of this history. */
  get hasSnapshot (): boolean { return this.#inventory.chainEnd !== null }

  /** Returns the absolute time difference, so that setting the clock back cannot postpone a check. */
  #since (time: number): number { return Math.abs(this.#now - time) }

  get #checkMs (): number { return clamp(CHECK_DELAYS * this.#schedule.delayMs, CHECK_MS) }

  stats (): Omit<ArchiveStats, 'folder'> {
    const { applied, logStart } = this.#replicator.stats()
    const { number, time } = this.#safe
    const since = this.#writer.logTimes.since(logStart)
    const behindEntries = Math.max(0, applied - number)
    const pruneError = this.#pruneFailure && `${NOT_PRUNED}: ${this.#pruneFailure.error.message}`
    return {
      position: this.#inventory.chainEnd?.last.end.number ?? 0,
      behindMs: behindEntries === 0 ? 0 : Math.max(1, this.#now - time),
      behindEntries,
      coveredMs: since === null ? 0 : Math.max(0, this.#now - since),
      running: this.#running,
      conflict: this.#inventory.conflict?.message ?? null,
      error: this.#uploader.error?.message ?? pruneError
    }
  }

  async flush (): Promise<void> { await this.#flushes.reach(++this.#flushCount) }

  /** Makes the next `flush()` also archive trailing log entries that contain no writes. */
  beforeTruncation (): void { this.#neededEnd = this.#replicator.stats().applied }

  /**
   * Records the position to archive before closing. If a shutdown's final round is already running and misses these
   * writes, one more round follows.
   */
  onClose (): void { this.#closedAt ??= this.#replicator.stats().applied }

  rejectFlushes (error: Error): void { this.#flushes.rejectAll(error) }

  /** Runs rounds until `ending` aborts and all writes are stored. Rejects if that fails, or the node does. */
  async run (ending: AbortSignal): Promise<void> {
    const uploader = this.#uploader
    const unlisten = onAbort(ending, () => { this.#changed.check() })
    let lastAttempts = 0
    const when = (error: Error & { code?: unknown }): boolean => {
      this.#writer.stop()
      this.#checkedAt = -Infinity
      const { status } = this.#replicator.stats()
      if (status === 'failed' || status === 'closed') return false
      if (ending.aborted && (++lastAttempts >= ATTEMPTS || error.code === codes.timeout)) return false
      uploader.report(error)
      // Restart the takeover timeout, so that the elected writer can replace the lost files.
      if (error.code === codes.archiveGap && !this.#running) this.#waitingSince = this.#now
      if (uploader.failures >= ATTEMPTS) this.#resign()
      return true
    }
    this.#waitingSince = this.#now
    try {
      for (;;) {
        if (!ending.aborted) this.#cleanCheckpoints(ending)
        const [asked, isLast, { applied }] = [this.#flushCount, ending.aborted, this.#replicator.stats()]
        const wanted = isLast || this.#flushes.size > 0 ? applied : null
        const isDone = await retry(async () => {
          const isStored = await this.#round(wanted, ending)
          if (isStored) await this.#storeNeededEnd(ending)
          return isStored
        }, { when, pause: () => uploader.pause(ending) })
        uploader.failures = 0
        if (!this.#running) this.#writer.hold.release()
        if (this.#background === null) uploader.clearError()
        if (isDone) this.#flushes.advance(asked)
        if (isDone && isLast && applied >= (this.#closedAt ?? 0)) break
        if (isLast && ++lastAttempts >= ATTEMPTS) throw new Error('The folder does not show what was stored')
        if (!ending.aborted) this.#followUp(ending)
        await this.#awaitNextRound(isDone ? asked : this.#flushCount, ending)
      }
      // All writes are safe, so a failure is no reason to reject.
      await this.#writer.storeTail(ending).catch((error: Error) => { uploader.notify(error) })
    } finally {
      unlisten()
      this.#writer.stop()
      this.#writer.hold.release()
      this.#resign()
      await this.#background
    }
  }

  /** Deletes old-style checkpoint keys in the background, since the cluster may be unavailable. */
  #cleanCheckpoints (ending: AbortSignal): void {
    if (this.#isCleaned) return
    this.#isCleaned = true
    dropOldCheckpoints(this.#replicator).then(isDone => { this.#isCleaned = isDone }, (error: Error) => {
      this.#isCleaned = false
      // The next round tries again.
      if (!ending.aborted && this.#replicator.stats().status === 'ready') this.#uploader.report(error)
    })
  }

  #resign (): void {
    this.#election.resign()
    this.#running = false
    this.#waitingSince = this.#now
  }

  async #awaitNextRound (asked: number, ending: AbortSignal): Promise<void> {
    const wasElected = ending.aborted || this.#election.claim()
    const { delayMs } = this.#schedule
    const isUrgent = this.#flushes.size > 0 || this.#safe.number < 0
    const timeoutMs = isUrgent ? POLL_MS[0] : this.#running ? delayMs : clamp(delayMs, POLL_MS)
    const isDue = (): boolean => ending.aborted || this.#flushCount > asked || this.#writer.isLate ||
      ((!wasElected || !this.#running) && this.#election.claim())
    await this.#changed.until(isDue, { timeoutMs })
  }

  /**
   * Runs one round. `wanted` is the position that a caller awaits. Resolves with whether it is confirmed restorable.
   */
  async #round (wanted: number | null, ending: AbortSignal): Promise<boolean> {
    const { delayMs } = this.#schedule
    const isElected = !ending.aborted && this.#election.claim()
    if (isElected) this.#waitingSince = this.#now
    const mustCheck = wanted !== null || this.#since(this.#checkedAt) >= this.#checkMs
    if (!this.#running || !isElected || this.#checkedAt === -Infinity) {
      const hasNewFiles = await this.#refresh(mustCheck || this.#safe.number < 0 ? 'needed' : 'new', ending)
      const lacks = await this.#measure(ending)
      if (hasNewFiles || (lacks === 'nothing' && !this.#running)) this.#waitingSince = this.#now
      // A writer starts a snapshot immediately, but buffers log writes for `delayMs`.
      const graceMs = UPLOAD_MS + (lacks === 'state' ? 0 : 2 * delayMs)
      if (this.#since(this.#waitingSince) > graceMs) this.#waitingSince = -Infinity
      this.#running = isElected || this.#waitingSince === -Infinity
      const isStored = wanted !== null && this.#safe.number >= wanted
      // A standby node uploads logs for a waiting caller, but a duplicate snapshot only when closing.
      const helps = wanted !== null && !isStored && (lacks !== 'state' || ending.aborted)
      // Link loose ends now: older releases see them as forks, and the writer would notice only at its next check.
      if (!this.#running && !helps) await this.#writer.storeLinks(ending)
      if (!this.#running && !helps) return isStored
      if (isStored && ending.aborted) return true
    }
    await this.#store(ending)
    if (!this.#running) this.#writer.stop()
    if (mustCheck) await this.#refresh('needed', ending)
    await this.#measure(ending)
    if (this.#running && !ending.aborted) this.#storeSnapshotIfDue(ending)
    return wanted !== null && this.#safe.number >= wanted
  }

  async #storeNeededEnd (ending: AbortSignal): Promise<void> {
    const { chainEnd } = this.#inventory
    if (chainEnd === null || chainEnd.last.end.number >= this.#neededEnd) return
    await this.#writer.storeLog(chainEnd, ending, true)
    if (!this.#running) this.#writer.stop()
  }

  async #refresh (scope: 'new' | 'needed' | 'all', ending: AbortSignal): Promise<boolean> {
    if (scope !== 'new') this.#checkedAt = this.#now
    try {
      return await this.#inventory.refresh(scope, this.#writer.history, this.#replicator.stats().logStart, ending)
    } finally {
      if (this.#inventory.chainEnd === null) this.#markBehind(-1)
      const { conflict } = this.#inventory
      if (conflict !== null && !this.#isConflictReported) this.#uploader.notify(conflict)
      this.#isConflictReported = conflict !== null
    }
  }

  /** Compares the inventory with the log. Nothing else declares a write safe. */
  async #measure (ending: AbortSignal): Promise<'nothing' | 'log' | 'state'> {
    const { chainEnd, loose } = this.#inventory
    const seen = { number: this.#replicator.stats().applied, time: this.#now }
    const first = chainEnd === null ? 'gone' : await this.#writer.firstAfter(chainEnd, ending)
    if (first === 'gone' || loose.some(({ number }) => number <= (chainEnd?.last.end.number ?? 0))) this.#markBehind(-1)
    else if (first === 'none') this.#safe = seen
    else this.#markBehind(first.number - 1, first.time)
    return first === 'gone' ? 'state' : this.#safe === seen ? 'nothing' : 'log'
  }

  /**
   * Records that writes after `number` are not archived. Caps their time at when this was noticed, since log time may
   * be ahead.
   */
  #markBehind (number: number, time = Infinity): void {
    const isSame = number <= this.#safe.number
    this.#safe = { number, time: Math.min(time, isSame ? this.#safe.time : this.#now) }
  }

  async #store (ending: AbortSignal): Promise<void> {
    const inventory = this.#inventory
    const { chainEnd } = inventory
    if (chainEnd !== null && await this.#writer.storeLog(chainEnd, ending)) return await this.#writer.storeLinks(ending)
    inventory.abandonChain()
    const began = this.#now
    const isStillNeeded = (): Promise<boolean> => this.#confirmSnapshot(this.#since(began), ending)
    const state = await this.#writer.storeSnapshot(ending, { isStillNeeded })
    if (state === null) return this.#running || ending.aborted ? await this.#store(ending) : undefined
    await this.#refresh('all', ending)
    const isAfterGap = chainEnd !== null && (inventory.chainEnd?.last.end.number ?? 0) >= state.number
    if (inventory.chainEnd === null) this.#writer.hold.release()
    else await this.#writer.storeLog(inventory.chainEnd, ending)
    await this.#writer.storeLinks(ending)
    if (isAfterGap) await this.#writer.storeBackfill(state, ending)
    // Prune now too: a frequently restarted container never reaches a periodic snapshot.
    if (!ending.aborted && this.#background === null) this.#runInBackground(this.#prune(ending), ending)
  }

  /** Decides whether a snapshot is still needed after its checks took `checkMs`. If so, records any gap before it. */
  async #confirmSnapshot (checkMs: number, ending: AbortSignal): Promise<boolean> {
    const isElected = (): boolean => ending.aborted || this.#election.claim()
    const isLong = checkMs >= POLL_MS[0]
    // Wait for the elected node, which adds no files during its own checks and may be slower.
    if (isLong) await this.#changed.until(isElected, { timeoutMs: checkMs })
    // A writer does not list the folder in every round, so another node may have filled the gap unnoticed. That node
    // does a full listing between its snapshot and its logs, so a full listing here gives it time to store them.
    if ((isLong || this.#inventory.chainEnd !== null) && await this.#refresh('all', ending)) {
      if (!isElected()) {
        this.#running = false
        this.#waitingSince = this.#now
        return false
      }
      if (await this.#measure(ending) !== 'state') return false
    }
    const { chainEnd } = this.#inventory
    if (chainEnd === null) return true
    const gap = { from: chainEnd.last.end.number, to: this.#replicator.stats().applied }
    const isMember = requireKernel(this.#replicator).settings.role !== 'observer'
    if (this.#writer.isLogNew && this.#writer.isShared && (isMember || !isElected())) this.#gaps.suspect(gap)
    else this.#gaps.report(gap)
    return true
  }

  #storeSnapshotIfDue (ending: AbortSignal): void {
    const { chainEnd, snapshotTime } = this.#inventory
    // The inventory learns of a new snapshot only at its next refresh.
    if (this.#background !== null || this.#checkedAt === -Infinity) return
    if (chainEnd === null || chainEnd.last.time - snapshotTime < this.#schedule.stateEveryMs) return
    this.#runInBackground(this.#writer.storeSnapshot(ending, { signal: ending }).then(async () => {
      this.#checkedAt = -Infinity
      await this.#prune(ending)
    }), ending)
  }

  /**
   * Retries failed pruning, and reviews suspected gaps. Standby nodes do so too, or their pruning error would never
   * clear.
   */
  #followUp (ending: AbortSignal): void {
    if (this.#background !== null) return
    const failure = this.#pruneFailure
    if (failure !== null && this.#since(failure.last) >= clamp(failure.last - failure.first, PRUNE_RETRY_MS)) {
      return this.#runInBackground(this.#prune(ending), ending)
    }
    // Long enough for the writer's next check, and for another node to take over.
    const graceMs = this.#checkMs + 2 * (UPLOAD_MS + 2 * this.#schedule.delayMs)
    if (this.#gaps.isDue(graceMs)) this.#runInBackground(this.#gaps.review(this.#writer.history, ending), ending)
  }

  /** Never rejects, because failed pruning must not stop archiving. */
  async #prune (ending: AbortSignal): Promise<void> {
    try {
      await this.#uploader.withTimeout(this.#schedule.prune(this.#writer.history), ending)
      this.#pruneFailure = null
    } catch (error) {
      if (ending.aborted) return
      this.#pruneFailure = { error: error as Error, first: this.#pruneFailure?.first ?? this.#now, last: this.#now }
      this.#uploader.notify(error as Error)
    }
  }

  #runInBackground (work: Promise<void>, ending: AbortSignal): void {
    this.#background = work
      .catch(async (error: Error) => {
        if (ending.aborted) return
        this.#uploader.report(error)
        await this.#uploader.pause(ending)
      })
      .finally(() => { this.#background = null })
  }
}

function clamp (value: number, [least, most]: readonly [number, number]): number {
  return Math.min(most, Math.max(least, value))
}
