import { checkpointIn } from './checkpoint.ts'
import type { FileHeader } from './content.ts'
import { ContentWriter } from './content.ts'
import { randomId } from './uploader.ts'
import type { ArchiveFile, Point, Unnamed } from './names.ts'
import type { Logged } from './replicated.ts'

/** A file has about so many bytes before it is compressed, at most, unless one write has more. */
export const FILE_BYTES = 4 * 2 ** 20

export interface SpoolHost {
  store (file: Unnamed, content: ContentWriter, head: FileHeader): Promise<void>
  /** Up to which number a history that ends there has this name; 0 if it never had. */
  lineEnd (line: string, end: Point): number
  /** Other nodes may write, too. */
  isShared (): boolean
}

/** Gathers writes into log files, and stores each when the one before it is there. */
export class Spool {
  readonly #host: SpoolHost
  #content = new ContentWriter()
  /** What is gathered follows this. */
  #after: Point
  /** The last group taken. */
  #end: Pick<Logged, 'line' | 'number' | 'time' | 'position'>
  #lastUpload: Promise<void> = Promise.resolve()
  /** So many bytes are on their way into the folder. */
  #bytesInFlight = 0

  constructor (host: SpoolHost, { since, last }: { since: string, last: Pick<ArchiveFile, 'end' | 'time'> }) {
    this.#host = host
    this.#after = last.end
    this.#end = { ...last.end, time: last.time, position: () => since }
  }

  /** Where the last file ends that it has begun to store. */
  get end (): Point { return this.#after }

  /** Null, or resolves when it takes more: a folder that is slow, or away, costs no memory. */
  add (logged: Logged): Promise<void> | null {
    // All writes of a file have one line.
    if (logged.line === this.#end.line) return this.#take(logged)
    // Another writer's file may end in any line: if these files skipped it, it would look like a history of its own.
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
      // Before the log that has it: nobody would look there again after a crash.
      const mark = { kind: 'mark', time, after: { line, number }, end: { line, number }, id: randomId() } as const
      this.#lastUpload = this.#lastUpload.then(() => this.#host.store(mark, new ContentWriter(), { checkpoint }))
      isMarked = true
    }
    this.#end = logged
    return isMarked || this.#content.length + this.#bytesInFlight >= FILE_BYTES ? this.flush() : null
  }

  /** Resolves when all that was added is in the folder. `mustMove`: also if it says only how far the log has come. */
  async flush (evenIfEmpty = false): Promise<void> {
    const { line, number, time, position } = this.#end
    const [after, end, content] = [this.#after, { line, number }, this.#content]
    if (content.length > 0 || (evenIfEmpty && number > after.number)) {
      const until = Math.max(after.number, this.#host.lineEnd(after.line, end))
      const [bytes, next] = [content.length, position()]
      this.#bytesInFlight += bytes
      this.#content = new ContentWriter()
      this.#after = end
      // If one file fails, none after it is written: no gaps.
      this.#lastUpload = this.#lastUpload.then(async () => {
        await this.#host.store({ kind: 'log', time, after, until, end, id: randomId() }, content, { next })
        this.#bytesInFlight -= bytes
      })
    }
    await this.#lastUpload
  }
}
