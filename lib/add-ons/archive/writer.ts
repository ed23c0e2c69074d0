import { withSignal } from '../../base/wait.ts'
import { requireKernel } from '../../replicator/kernel/kernel.ts'
import { encodeOperations } from '../../wire/operations.ts'
import { backfill, BACKFILL_BYTES } from './backfill.ts'
import type { History } from './catalog.ts'
import type { Head } from './content.ts'
import { ContentWriter } from './content.ts'
import type { Folder } from '../folders/folder.ts'
import type { Inventory, Place } from './inventory.ts'
import type { ArchiveUploader } from './uploader.ts'
import { ATTEMPTS, randomId } from './uploader.ts'
import type { Point, Unnamed } from './names.ts'
import { forgetOrigin, originsOf } from './origin.ts'
import { Reach } from './reach.ts'
import type { Item, Logged, Replicated, Rest } from './replicated.ts'
import { operationsIn } from './replicated.ts'
import type { SpoolHost } from './spool.ts'
import { FILE_BYTES, Spool } from './spool.ts'

/** Reads the log into a spool. */
interface Cursor {
  readonly feed: AsyncIterator<Logged | Rest>
  readonly spool: Spool
  /** The log was about to leave it behind. */
  isLate: boolean
}

/** Stores what the inventory lacks: logs, snapshots and links. `ending` is always as for an `ArchiveUploader`. */
export class Writer {
  readonly #replicator: Replicated
  readonly #folder: Folder
  readonly #uploader: ArchiveUploader
  readonly #inventory: Inventory
  readonly #onLate: () => void
  readonly reach = new Reach()
  #cursor: Cursor | null = null
  /** The last snapshot was begun, and not finished. */
  #isUnfinished = false

  /** `onLate`: `isLate` has become true. */
  constructor (
    replicator: Replicated, folder: Folder, uploader: ArchiveUploader, inventory: Inventory, onLate: () => void
  ) {
    this.#replicator = replicator
    this.#folder = folder
    this.#uploader = uploader
    this.#inventory = inventory
    this.#onLate = onLate
  }

  /** The log is about to drop writes that are not stored. */
  get isLate (): boolean { return this.#cursor?.isLate === true }

  /** Up to which number the log has each of its names. */
  get history (): History {
    const lineage = this.#replicator.lineage()
    return new Map(lineage.map(({ line }, i) => [line, (lineage[i + 1]?.from ?? Infinity) - 1]))
  }

  get #isShared (): boolean { return this.#replicator.stats().members.length > 1 }

  /**
   * The first write after a place, or the newest snapshot if that comes first; 'none' if there is neither so far;
   * 'gone' if the log does not reach back.
   */
  async firstAfter (place: Place, ending: AbortSignal): Promise<{ number: number, time: number } | 'none' | 'gone'> {
    if (this.#isAhead(place)) return 'none'
    const { stateNumber } = this.#inventory
    const state = stateNumber > place.last.end.number ? stateNumber : Infinity
    const find = async (): ReturnType<Writer['firstAfter']> => {
      for await (const news of this.#replicator.log(place.since, { local: true })) {
        if ('late' in news) return 'none'
        if (news.writes[0] !== undefined) return { number: news.writes[0].number, time: news.time }
        if (news.number >= state) return { number: state, time: news.time }
      }
      return 'gone'
    }
    return await this.#uploader.inTime(find(), ending, 'The cluster')
  }

  /**
   * Stores all writes after a place that are applied here; with `toEnd`, also the entries after the last write. False
   * if the log does not reach back.
   */
  async storeLog (place: Place, ending: AbortSignal, toEnd = false): Promise<boolean> {
    if (this.#cursor?.spool.end.number !== place.last.end.number) this.stop()
    if (this.#isAhead(place)) return true
    const cursor = this.#cursor ??= {
      feed: this.#replicator.log(place.since, { local: true })[Symbol.asyncIterator](),
      spool: new Spool(this.#spoolHost(ending), place),
      isLate: false
    }
    let stored: Promise<true> | null = null
    for (;;) {
      const next = cursor.feed.next()
      const { done, value: news } = await (ending.aborted ? this.#uploader.inTime(next, ending, 'The cluster') : next)
      if (done === true) break
      if (!('late' in news)) {
        const adding = cursor.spool.add(news)
        if (adding !== null) await adding
        this.reach.note(news)
        continue
      }
      // Also without writes, the logs have to pass a loose end to link it, and reach a snapshot to leave no gap.
      const { loose, stateNumber } = this.#inventory
      const mustMove = toEnd || cursor.isLate || loose.length > 0 || cursor.spool.end.number < stateNumber
      stored ??= cursor.spool.flush(mustMove).then(() => true)
      cursor.isLate = false
      const late = news.late.then(() => { cursor.isLate = true })
      // The folder may take long, and the log does not wait.
      if (await Promise.race([stored, late]) !== true) continue
      void late.then(this.#onLate)
      return true
    }
    this.stop()
    await cursor.spool.flush()
    return false
  }

  /** Stores the entries after the last write. A new member's log may begin among them: see `storeBackfill()`. */
  async storeTail (ending: AbortSignal): Promise<void> {
    const { place } = this.#inventory
    if (place !== null && this.#isShared) await this.storeLog(place, ending, true)
  }

  /** Stores a new member's log up to its snapshot, so that the other members' logs meet it wherever they end. */
  async storeBackfill (state: Point, ending: AbortSignal): Promise<void> {
    const { logBase, settings } = requireKernel(this.#replicator)
    // A truncated log keeps a quarter of the limit. It lacks the folder's end after an outage, and so do the others.
    const isNew = this.#replicator.stats().logBytes < Math.min(BACKFILL_BYTES, settings.logBytesMax / 4)
    if (logBase === null || !isNew || !this.#isShared) return
    const feed = this.#replicator.log(logBase.since, { local: true })
    const uploads = backfill(feed, logBase, state, this.#spoolHost(ending))
    for (const upload of await this.#uploader.inTime(uploads, ending, 'The cluster')) await upload()
  }

  #spoolHost (ending: AbortSignal): SpoolHost {
    return {
      store: (file, content, head) => this.#store(file, content, head, ending),
      lineEnd: (line, end) => this.#lineEnd(line, end),
      isShared: () => this.#isShared
    }
  }

  /** Forgets what was read from the log and not stored. */
  stop (): void {
    // It ends once a read that is under way has, whose caller gets the error.
    void this.#cursor?.feed.return?.()
    this.#cursor = null
  }

  /** Stores a snapshot of all data, and resolves with its point. `signal` abandons it. */
  async storeState (ending: AbortSignal, signal?: AbortSignal): Promise<Point> {
    const kernel = requireKernel(this.#replicator)
    // A check takes time in proportion to the data, and gives up on a silent member by itself. But it first waits for
    // a database that is not open, whose closing may in turn wait for this archive.
    const check = <T>(run: (signal: AbortSignal) => Promise<T>): Promise<T> => withSignal([signal], signal =>
      kernel.db.status === 'open' ? run(signal) : this.#uploader.inTime(run(signal), ending, 'The cluster'))
    // While a key is disputed, each attempt would otherwise leave the parts before that key in the folder.
    if (this.#isUnfinished) await check(signal => kernel.verify(null, signal))
    const feed: AsyncIterable<Item> = await check(checking => kernel.followVerified(checking, signal))
    this.#isUnfinished = true
    let assertUndamaged = kernel.watchDamage()
    const items = feed[Symbol.asyncIterator]()
    let [id, part, content] = ['', 0, new ContentWriter()]
    try {
      for (;;) {
        const { done, value: item } = await this.#uploader.inTime(items.next(), ending, 'The cluster')
        if (done === true) throw new RangeError('The feed has ended')
        const range = 'entries' in item ? item.range : null
        if (range !== null && range.gte === undefined) {
          // The first piece, also after a repair: the feed then begins its state again.
          [id, part, content] = [randomId(), 0, new ContentWriter()]
          assertUndamaged = kernel.watchDamage()
        }
        content.add(item.number, item.time, '', encodeOperations(operationsIn(item)))
        const isLast = range !== null && range.lt === undefined
        if (!isLast && content.length < FILE_BYTES) continue
        // A large snapshot takes long, and counts only with its last part.
        if (isLast && part > 0) await check(signal => kernel.checkTables(null, signal))
        assertUndamaged()
        const end = { line: item.line, number: item.number }
        const file = { kind: 'state', time: item.time, end, id, part, isLast } as const
        for (const after of isLast ? this.#origins() : []) {
          const origin = { kind: 'origin', time: item.time, after, end, id: randomId() } as const
          await this.#store(origin, new ContentWriter(), {}, ending)
        }
        // An outage of the folder must not waste the parts that it has taken.
        const attempts = part++ > 0 ? Infinity : ATTEMPTS
        await this.#store(file, content, isLast ? { next: item.position } : {}, ending, attempts)
        this.#isUnfinished = !isLast
        if (isLast) {
          forgetOrigin(this.#replicator.db, this.#folder)
          return end
        }
        content = new ContentWriter()
      }
    } finally {
      void items.return?.()
    }
  }

  /** Of a restore by this process; or else by an earlier one, or another node. */
  #origins (): readonly Point[] {
    const own = originsOf(this.#replicator.db, this.#folder, this.history)
    return own.length > 0 ? own : this.#inventory.origins
  }

  /** Links the loose ends that the place has passed. */
  async storeLinks (ending: AbortSignal): Promise<void> {
    const inventory = this.#inventory
    if (inventory.place === null) return
    const { time, end } = inventory.place.last
    for (const after of inventory.loose.filter(({ number }) => number <= end.number)) {
      const link = { kind: 'link', time, after, until: this.#lineEnd(after.line, end), end, id: randomId() } as const
      if (after.line !== end.line) await this.#store(link, new ContentWriter(), {}, ending)
      inventory.loose = inventory.loose.filter(other => other !== after)
    }
  }

  async #store (file: Unnamed, content: ContentWriter, head: Head, ending: AbortSignal, tries?: number): Promise<void> {
    const stored = await this.#uploader.create(file, content.finish(head), ending, tries, content.format)
    this.#inventory.add(stored, head.next)
  }

  /** Another node has stored more than is applied here. To read the log there, this one would need the cluster. */
  #isAhead ({ last: { end } }: Place): boolean {
    return end.number > this.#replicator.stats().applied && this.history.get(end.line) === Infinity
  }

  /** Up to which number a history that ends there has this name; 0 if it never had. */
  #lineEnd (line: string, end: Point): number {
    return Math.min(this.history.get(line) ?? 0, end.number)
  }
}
