import { asyncDispose } from '../base/async-dispose.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { abortable, onAbort, Positions } from '../base/wait.ts'
import { runOnOne } from '../lock/index.ts'
import { assertName } from '../lock/name.ts'
import { assertOptions } from '../base/read-flags.ts'
import { encodeOperations } from '../wire/operations.ts'
import type { ArchiveOptions, ArchiveStats } from './archive-options.ts'
import { Catalog } from './catalog.ts'
import type { History } from './catalog.ts'
import { checkpointIn, putCheckpoint } from './checkpoint.ts'
import { ContentWriter } from './content.ts'
import type { Folder } from './folder.ts'
import { folderOf } from './folder.ts'
import type { Clock } from './keeper.ts'
import { Keeper, randomId, realClock } from './keeper.ts'
import type { ArchiveFile, Point } from './names.ts'
import { nowhere } from './names.ts'
import { forgetOrigin, originsOf } from './origin.ts'
import { ownKeysOf } from './own-keys.ts'
import type { PruneOptions } from './prune.ts'
import { pruneBeside } from './prune.ts'
import { Reach } from './reach.ts'
import { isUnread, Reader, UNREAD_MAX } from './reader.ts'
import type { Replicated } from './replicated.ts'
import { operationsIn } from './replicated.ts'
import { readKey, unlessDamaged } from './seal.ts'
import type { Place } from './spool.ts'
import { FILE_BYTES, Spool } from './spool.ts'

/** If the lock takes longer, another node has it, and does the work. */
const TURN_MS = 60_000

/** Keeps copying the writes of a database into a folder. */
export class Archive {
  readonly #replicator: Replicated
  readonly #folder: Folder
  readonly #keeper: Keeper
  readonly #reader: Reader
  readonly #delayMs: number
  readonly #stateEveryMs: number
  readonly #prune: PruneOptions | null
  readonly #controller = new AbortController()
  readonly #done: Promise<void>
  #running = false
  #isOver = false
  #spool: Spool | null = null
  /** The calls of `flush()` that wait, by their numbers, and what ends the pause for them. */
  readonly #flushes: Positions
  #asked = 0
  #taken = 0
  #hurry = new AbortController()
  /** Since when the folder has no state with which a restore could begin; null if it has one. */
  #missingSince: number | null = null
  /** Ends the work without a lock, when others have joined that may do it, too. Null: there are some, or it rests. */
  #alone: AbortController | null = null
  /** Another node writes the archive: that one knows how far it is. */
  #waits = false
  /** Everything up to here was in the folder when the spool began. */
  #end: Point = nowhere
  /** When it looked at the log for the last time, and how far that went. */
  #seen = { number: 0, time: 0 }
  readonly #reach = new Reach()
  /** Of the last state that is in the folder, or under way, by the time of the log. */
  #stateTime = 0
  /** Ends of states of this history that the logs in the folder have not reached. */
  #ahead: Point[] = []

  constructor (
    replicator: Replicated,
    folder: Folder | string,
    options: ArchiveOptions = {},
    clock: Clock = realClock
  ) {
    assertOptions(options, new Set(['key', 'delayMs', 'stateEveryMs', 'keepMs', 'onError']))
    const { key, delayMs = 10_000, stateEveryMs = 86_400_000, keepMs, onError = warn } = options
    for (const [name, ms] of Object.entries({ delayMs, stateEveryMs, keepMs: keepMs ?? 1 })) {
      if (typeof ms !== 'number' || !(ms >= 1)) {
        throw new RangeError(`The option '${name}' must be a number of milliseconds, at least 1`)
      }
    }
    this.#replicator = replicator
    this.#folder = folderOf(folder)
    // Of all nodes that keep an archive in it, one writes: they know it by this text.
    if (this.#folder.toString() === '[object Object]') {
      throw new TypeError("The argument 'folder' must have a toString() with a text that only this folder has")
    }
    const secret = readKey(key)
    this.#reader = new Reader(this.#folder, secret)
    this.#keeper = new Keeper(this.#folder, secret, clock, onError)
    this.#flushes = new Positions(this.#keeper.timers, () => { this.#hurry.abort() })
    this.#delayMs = delayMs
    this.#stateEveryMs = stateEveryMs
    this.#prune = keepMs === undefined ? null : { keepMs, key }
    this.#done = this.#run()
  }

  stats (): ArchiveStats {
    const { number } = this.#spool?.kept ?? this.#end
    const { applied, logStart } = this.#replicator.stats()
    const since = this.#reach.since(logStart)
    const unseen = this.#spool !== null && applied > this.#seen.number ? this.#seen.time : null
    const oldest = this.#waits ? null : this.#missingSince ?? this.#spool?.oldest ?? unseen
    return {
      folder: this.#folder.toString(),
      position: number,
      behindMs: oldest === null ? 0 : Math.max(0, this.#keeper.clock.wall() - oldest),
      behindEntries: oldest === null ? 0 : Math.max(0, applied - number),
      coveredMs: since === null ? 0 : Math.max(0, this.#keeper.clock.wall() - since),
      running: this.#running,
      error: this.#waits ? null : this.#keeper.error?.message ?? null
    }
  }

  /**
   * Names this moment, on all nodes, for `restore()`. Resolves when that is written in the database: the folder gets it
   * like any write.
   */
  async checkpoint (name: string): Promise<void> {
    assertName(name, 'first')
    await putCheckpoint(ownKeysOf(this.#replicator.db), name)
  }

  /** Resolves when all earlier writes here are in the folder. Waits until this node writes the archive. */
  async flush (): Promise<void> {
    if (this.#isOver || this.#isShut) throw closedError()
    await this.#flushes.reach(++this.#asked)
  }

  /**
   * Ends the archive. All writes since the first complete state are put into the folder, if that takes them at once.
   */
  async close (): Promise<void> {
    this.#controller.abort()
    await this.#done
  }

  async [asyncDispose] (): Promise<void> {
    await this.close()
  }

  async #run (): Promise<void> {
    const { signal } = this.#controller
    await this.#keeper
      .insist(async () => {
        const isClosed = await abortable(this.#replicator.ready(), signal).then(
          () => false,
          (error: { reason?: unknown }) => {
            if (signal.aborted || error.reason === 'replicator') return true
            throw error
          }
        )
        if (!isClosed && !signal.aborted) await this.#onOne(signal)
      }, signal, () => { if (this.#isShut) this.#refuse() })
      .catch(() => {})
    this.#isOver = true
    this.#refuse()
  }

  /** The database is closed, and may be opened again. */
  get #isShut (): boolean { return ['closing', 'closed'].includes(this.#replicator.db.status) }

  #refuse (): void { this.#flushes.rejectAll(closedError()) }

  /** Files may overlap: the lock saves work, and nothing rests on it. */
  async #onOne (signal: AbortSignal): Promise<void> {
    while (this.#replicator.stats().members.length < 2) {
      this.#alone = new AbortController()
      await this.#archive(AbortSignal.any([signal, this.#alone.signal])).finally(() => { this.#alone = null })
      if (signal.aborted) return
    }
    this.#waits = true
    const { clock } = this.#keeper
    let since = clock.wall()
    try {
      await runOnOne(this.#replicator, `archive ${this.#folder.toString()}`, async held => {
        if (clock.wall() - since > TURN_MS) this.#missingSince = null
        await this.#archive(held).finally(() => {
          if (!held.aborted || signal.aborted) return
          // It has lost its turn, and waits for the next one.
          this.#waits = true
          since = clock.wall()
        })
      }, { signal })
    } catch (error) {
      if ((error as { code?: unknown }).code !== codes.notSupported) throw error
      await this.#archive(signal)
    }
  }

  async #archive (signal: AbortSignal): Promise<void> {
    this.#running = true
    this.#waits = false
    try {
      await this.#replicator.sync()
      // Until the folder has told how far it is.
      this.#missingSince ??= this.#keeper.clock.wall()
      let place = await this.#find(signal)
      if (place !== null && this.#stateTime !== 0) this.#missingSince = null
      while (!signal.aborted) {
        if (place === null || this.#stateTime === 0) this.#missingSince ??= this.#keeper.clock.wall()
        place ??= await this.#copy(signal)
        await this.#follow(place, signal)
        // The log does not reach back to there any more.
        place = null
      }
    } finally {
      this.#running = false
    }
  }

  /** Up to which number a history that ends there has this name; 0 if it never had. */
  #lineEnd (line: string, end: Point): number {
    return Math.min(this.#history.get(line) ?? 0, end.number)
  }

  /** Up to which number this log has each of its names. */
  get #history (): History {
    const lineage = this.#replicator.lineage()
    return new Map(lineage.map(({ line }, i) => [line, (lineage[i + 1]?.from ?? Infinity) - 1]))
  }

  /** How far the folder has the history of this log, without a gap. Null: it has nothing of it. */
  async #find (signal: AbortSignal): Promise<Place | null> {
    const history = this.#history
    const all = await Catalog.of(await this.#keeper.inTime(this.#folder.list(), signal))
    const unread: Error[] = []
    for (let catalog = all; ;) {
      const { stateTime, last } = catalog.endOf(history, this.#replicator.stats().logStart)
      if (unread[0] !== undefined && (last === null || unread.length === UNREAD_MAX)) throw unread[0]
      if (last === null) return null
      const content = await this.#keeper.inTime(this.#reader.read(last), signal).catch((error: Error) => {
        if (isUnread(error)) unread.push(error)
        return unlessDamaged(error)
      })
      const next = content?.head.next
      if (next === undefined) {
        // Its writer may have died. Its content is written again.
        catalog = catalog.without(new Set([last.name]))
        continue
      }
      this.#stateTime = stateTime
      // Also behind what is damaged: by its name, it would be a history of its own.
      await this.#link(all, last, signal)
      this.#ahead = all.heads.filter(({ line, number }) => {
        return number > last.end.number && number <= (history.get(line) ?? 0)
      })
      return { since: next, end: last.end }
    }
  }

  /**
   * Links files of this history that do not lead here, since the log was gone or files came late: they are no history
   * of their own.
   */
  async #link (catalog: Catalog, { time, end }: Pick<ArchiveFile, 'time' | 'end'>, signal: AbortSignal): Promise<void> {
    for (const after of catalog.heads) {
      if (after.number <= this.#lineEnd(after.line, end)) await this.#join(after, end, time, signal)
    }
  }

  /**
   * The logs in the folder go on up to here. A line without writes has no log: if a state ends in one, the folder has
   * to know that its history goes on.
   */
  async #pass (end: Point, signal: AbortSignal): Promise<void> {
    const passed = this.#ahead.filter(({ number }) => number <= end.number)
    if (passed.length === 0) return
    this.#ahead = this.#ahead.filter(({ number }) => number > end.number)
    for (const after of passed) await this.#join(after, end, this.#stateTime, signal)
  }

  async #join (after: Point, end: Point, time: number, signal: AbortSignal): Promise<void> {
    if (after.line === end.line) return
    const until = this.#lineEnd(after.line, end)
    await this.#keeper.create(
      { kind: 'link', time, after, until, end, id: randomId() },
      new ContentWriter().finish({}),
      signal
    )
  }

  /** Puts a copy of all data into the folder. */
  async #copy (signal: AbortSignal): Promise<Place> {
    let id = randomId()
    let part = 0
    let content = new ContentWriter()
    for await (const item of this.#replicator.changes({ keyEncoding: 'view', valueEncoding: 'view', signal })) {
      const range = 'entries' in item ? item.range : null
      if (range !== null && range.gte === undefined) {
        id = randomId()
        part = 0
        content = new ContentWriter()
      }
      content.add(item.number, item.time, '', encodeOperations(operationsIn(item)))
      const isLast = range !== null && range.lt === undefined
      if (!isLast && content.length < FILE_BYTES) continue
      const end = { line: item.line, number: item.number }
      const file = { kind: 'state', time: item.time, end, id, part: part++, isLast } as const
      for (const after of isLast ? originsOf(this.#replicator.db, this.#folder, this.#history) : []) {
        const origin = { kind: 'origin', time: item.time, after, end, id: randomId() } as const
        await this.#keeper.create(origin, new ContentWriter().finish({}), signal)
      }
      await this.#keeper.create(file, content.finish(isLast ? { next: item.position } : {}), signal)
      if (isLast) {
        forgetOrigin(this.#replicator.db, this.#folder)
        this.#stateTime = item.time
        this.#missingSince = null
        await this.#link(
          await Catalog.of(await this.#keeper.ask(() => this.#folder.list(), signal)),
          { time: item.time, end },
          signal
        )
        return { since: item.position, end }
      }
      content = new ContentWriter()
    }
    throw new RangeError('The feed has ended')
  }

  /** Puts all writes into the folder, until the log does not reach back any more, or this archive ends. */
  async #follow (place: Place, signal: AbortSignal): Promise<void> {
    const { clock } = this.#keeper
    const spool = new Spool(
      {
        keeper: this.#keeper,
        lineEnd: (line, end) => this.#lineEnd(line, end),
        checkpointIn,
        onKept: end => this.#pass(end, signal)
      },
      place,
      signal
    )
    this.#spool = spool
    const aside = { done: Promise.resolve(), isBusy: false, error: null as Error | null }
    const copyAside = (now: number): void => {
      this.#stateTime = now
      aside.isBusy = true
      aside.done = aside.done
        .then(async () => {
          this.#ahead.push((await this.#copy(signal)).end)
          await this.#pass(spool.kept, signal)
          aside.isBusy = false
          if (this.#prune === null) return
          // If that fails, it has time until the next copy.
          const pruning = pruneBeside(this.#history, this.#folder, this.#prune)
          await this.#keeper.inTime(pruning, signal).catch((error: Error) => { this.#keeper.report(error) })
        })
        .catch((error: Error) => { aside.error ??= error })
    }
    if (this.#stateTime === 0) copyAside(clock.wall())
    let begun = this.#begin(signal)
    let isLate = false
    try {
      for await (const news of this.#replicator.log(place.since)) {
        // Without a copy, it begins again.
        if (aside.error !== null && !signal.aborted) throw aside.error
        if (!('late' in news)) {
          const adding = spool.add(news)
          if (adding !== null) await adding
          this.#reach.note(news)
          // One that is under way is of all data as they are now, however old the news.
          if (!aside.isBusy && news.time - this.#stateTime >= this.#stateEveryMs) copyAside(news.time)
          continue
        }
        // An error that was there before it began may have passed without a write.
        if (!spool.isBusy && !aside.isBusy) this.#keeper.error = null
        // Meanwhile, it goes on: the folder may take long, and the log does not wait.
        if (begun.asked > this.#taken || !spool.isBusy) {
          void this.#flush(spool, begun.asked, isLate || this.#ahead.length > 0)
        }
        if (begun.isLast) return
        isLate = await this.#rest(news.late, signal)
        begun = this.#begin(signal)
      }
    } finally {
      await Promise.all([spool.flush(), aside.done]).finally(() => {
        this.#missingSince ??= spool.oldest
        this.#end = spool.kept
        this.#spool = null
      })
    }
  }

  async #flush (spool: Spool, asked: number, isLate: boolean): Promise<void> {
    this.#taken = asked
    // The end of this archive tells why it has failed, or it is tried again.
    await spool.flush(isLate).then(() => { this.#flushes.advance(asked) }, () => { this.#taken = 0 })
  }

  /** Begins a round, which has all writes that these calls wait for. */
  #begin (signal: AbortSignal): { asked: number, isLast: boolean } {
    const { applied, members } = this.#replicator.stats()
    this.#seen = { number: applied, time: this.#keeper.clock.wall() }
    if (members.length > 1) this.#alone?.abort()
    return { asked: this.#asked, isLast: signal.aborted }
  }

  /** Until it is time to go on. Resolves to true if that is because the log would leave this archive behind. */
  async #rest (late: Promise<void>, signal: AbortSignal): Promise<boolean> {
    const hurry = this.#hurry = new AbortController()
    if (this.#asked > this.#taken) return false
    let isLate = false
    void late.then(() => {
      isLate = true
      hurry.abort()
    })
    const unlisten = onAbort(signal, () => { hurry.abort() })
    await this.#keeper.pause(this.#delayMs, hurry.signal)
    unlisten()
    return isLate
  }
}

function warn ({ message }: Error): void {
  process.emitWarning(`The archive waits: ${message}`)
}

function closedError (): Error {
  return new ReplicatorError(codes.closed, 'The archive was closed, or the database')
}
