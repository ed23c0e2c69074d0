import { checkpointIn } from './checkpoint.ts'
import type { FileHeader } from './content.ts'
import { ContentWriter } from './content.ts'
import { randomId } from './uploader.ts'
import type { ArchiveFile, Point, Unnamed } from './names.ts'
import type { Logged } from './replicated.ts'

/** The target size of a file before compression. A single large write may exceed it. */
export const FILE_BYTES = 4 * 2 ** 20

export interface SpoolHost {
  store (file: Unnamed, content: ContentWriter, head: FileHeader): Promise<void>
  /** Returns the last position, up to `end`, that has the history id `line`; 0 if none. */
  lineEnd (line: string, end: Point): number
  /** Whether other nodes may write to the folder too. */
  isShared (): boolean
}

/** Buffers writes into log files, and uploads those one after another. */
export class Spool {
  readonly #host: SpoolHost
  #content = new ContentWriter()
  /** The log point that the buffered writes follow. */
  #after: Point
  /** The last group of writes added. */
  #end: Pick<Logged, 'line' | 'number' | 'time' | 'position'>
  #lastUpload: Promise<void> = Promise.resolve()
  #bytesInFlight = 0

  constructor (host: SpoolHost, { since, last }: { since: string, last: Pick<ArchiveFile, 'end' | 'time'> }) {
    this.#host = host
    this.#after = last.end
    this.#end = { ...last.end, time: last.time, position: () => since }
  }

  /** The end of the last file queued for upload. */
  get end (): Point { return this.#after }

  /**
   * Adds a group of writes. Await any returned promise before adding more, so that a slow folder cannot exhaust memory.
   */
  add (logged: Logged): Promise<void> | null {
    // All writes in a file share one history id.
    if (logged.line === this.#end.line) return this.#take(logged)
    // Store even history ids without writes: another writer's file may end in one, and would otherwise look like a
    // fork.
    const evenIfEmpty = this.#end.line !== this.#after.line && this.#host.isShared()
    return this.flush(evenIfEmpty).then(async () => { await this.#take(logged) })
  }

  #take (logged: Logged): Promise<void> | null {
    const { line, time, writes } = logged
    let isMarked = false
    for (const { number, key, body } of writes) {
      this.#content.add(number, time, key, body)
      const checkpoint = checkpointIn(body)
      if (checkpoint === null) continue
      // Store the checkpoint's mark before its log file, since archived writes are not rescanned after a crash.
      const mark = { kind: 'mark', time, after: { line, number }, end: { line, number }, id: randomId() } as const
      this.#lastUpload = this.#lastUpload.then(() => this.#host.store(mark, new ContentWriter(), { checkpoint }))
      isMarked = true
    }
    this.#end = logged
    return isMarked || this.#content.length + this.#bytesInFlight >= FILE_BYTES ? this.flush() : null
  }

  /**
   * Resolves when all added writes are stored. `evenIfEmpty` stores a file without writes too, to record the log's
   * progress.
   */
  async flush (evenIfEmpty = false): Promise<void> {
    const { line, number, time, position } = this.#end
    const [after, end, content] = [this.#after, { line, number }, this.#content]
    if (content.length > 0 || (evenIfEmpty && number > after.number)) {
      const until = Math.max(after.number, this.#host.lineEnd(after.line, end))
      const [bytes, next] = [content.length, position()]
      this.#bytesInFlight += bytes
      this.#content = new ContentWriter()
      this.#after = end
      // Chain the uploads, so that a failure stops later files and leaves no gap.
      this.#lastUpload = this.#lastUpload.then(async () => {
        await this.#host.store({ kind: 'log', time, after, until, end, id: randomId() }, content, { next })
        this.#bytesInFlight -= bytes
      })
    }
    await this.#lastUpload
  }
}
