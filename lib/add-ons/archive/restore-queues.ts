/**
 * The queues within a restored range. The keys of a queue only make sense together, so it comes back only if the range
 * has all of it and it has no keys now. Keys are latin1 strings here.
 */
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { possibleQueuesOf, QUEUE_SUBLEVELS, queueRegisteredBy, registryKeyOf } from '../queue/queue-keys.ts'
import { BatchWriter } from './batches.ts'
import type { Part, Put } from './queue-parts.ts'
import { partsOf } from './queue-parts.ts'
import type { ConditionalPut, RangeTarget, Span } from './range-target.ts'

/** A queue of which a restore has not written all keys. */
export interface SkippedQueue {
  name: string
  /** The names of the sublevels that contain it, from the outermost on. */
  sublevel: string[]
  /**
   * `'in-use'`: it has keys now. `'range'`: the range has only a part of it. `'collision'`: it came back, except for
   * the jobs whose id or group was used during the restore.
   */
  cause: 'in-use' | 'range' | 'collision'
}

interface FoundQueue {
  readonly prefix: string
  cause: SkippedQueue['cause'] | undefined
  /** By their keys without the prefix. Empty if the queue is left out. */
  readonly entries: Map<string, Put>
  /** Those that the database has already. */
  readonly same: Set<Put>
  isDifferent: boolean
}

/** Exists while a queue comes back in several writes, so that a repetition can go on. Its value names the moment. */
const MARKER = '!index!restoring'

export class QueueRestore {
  /** In a dry run, how many keys would be written. */
  written = 0
  readonly skipped: SkippedQueue[] = []
  readonly #into: RangeTarget
  readonly #span: Span
  readonly #moment: Buffer
  readonly #isDryRun: boolean
  /** Whether a prefix is that of a queue, in the archive or now. */
  readonly #isQueue = new Map<string, boolean>()
  /** The queues whose last key may be still to come. */
  readonly #open = new Map<string, FoundQueue>()

  constructor (into: RangeTarget, span: Span, moment: string, isDryRun: boolean) {
    this.#into = into
    this.#span = span
    this.#moment = Buffer.from(moment)
    this.#isDryRun = isDryRun
  }

  /** Takes each key of the archive's files, also outside the range, before the first entry is compared. */
  notice (key: string): void {
    const prefix = queueRegisteredBy(key)
    if (prefix !== undefined) this.#isQueue.set(prefix, true)
  }

  /** For each key, the prefix of its queue, if it has one. */
  async queuesOf (keys: string[]): Promise<Array<string | undefined>> {
    const possible = keys.map(possibleQueuesOf)
    const unknown = [...new Set(possible.flat())].filter(prefix => !this.#isQueue.has(prefix))
    const values = unknown.length === 0 ? [] : await this.#into.getMany(unknown.map(registryKeyOf).map(bytesOf))
    unknown.forEach((prefix, i) => this.#isQueue.set(prefix, values[i] !== undefined))
    return possible.map(prefixes => prefixes.find(prefix => this.#isQueue.get(prefix)))
  }

  /** Takes the entries in the order of their keys. */
  async add (prefix: string, key: string, put: Put, isSame: boolean): Promise<void> {
    let queue = this.#open.get(prefix)
    if (queue === undefined) {
      await this.flush(key)
      queue = { prefix, cause: await this.#skipCause(prefix), entries: new Map(), same: new Set(), isDifferent: false }
      this.#open.set(prefix, queue)
    }
    if (key === prefix + MARKER) return
    queue.isDifferent ||= !isSame
    if (queue.cause !== undefined) return
    queue.entries.set(key.slice(prefix.length), put)
    if (isSame) queue.same.add(put)
  }

  /** Writes the queues that end before this key; by default, all. */
  async flush (key?: string): Promise<void> {
    for (const queue of this.#open.values()) {
      const { prefix } = queue
      if (key?.startsWith(prefix) === true) continue
      this.#open.delete(prefix)
      // Reading the archive may have taken long.
      if (!this.#isDryRun) queue.cause ??= await this.#skipCause(prefix)
      const cause = queue.cause ?? await this.#write(queue)
      const sublevel = sublevelNames(prefix)
      if (cause !== undefined && (queue.isDifferent || cause === 'collision')) {
        this.skipped.push({ name: sublevel.pop() as string, sublevel, cause })
      }
    }
  }

  async #skipCause (prefix: string): Promise<SkippedQueue['cause'] | undefined> {
    const { gte, lt, includes } = this.#span
    const isInRange = (key: string): boolean => key >= gte && (lt === null || key < lt) && includes?.(key) !== false
    const starts = QUEUE_SUBLEVELS.map(name => `${prefix}!${name}!`)
    if (!starts.every(isInRange)) return 'range'
    const [marker, name] = await this.#into.getMany([prefix + MARKER, registryKeyOf(prefix)].map(bytesOf))
    if (marker !== undefined && this.#moment.equals(marker)) return undefined
    // A queue whose jobs have all run may have no other key than its name.
    if (name !== undefined && isInRange(registryKeyOf(prefix))) return 'in-use'
    for (let start = starts[0]; start !== undefined;) {
      const first = await this.#into.firstKey(bytesOf(start), bytesOf(`${prefix}"`))
      if (first === undefined) break
      const key = Buffer.from(first).toString('latin1')
      if (starts.some(each => key.startsWith(each))) return 'in-use'
      start = starts.find(each => each > key)
    }
    return undefined
  }

  async #write ({ prefix, entries, same }: FoundQueue): Promise<'collision' | undefined> {
    const parts = partsOf(entries).filter(({ puts }) => !puts.every(put => same.has(put)))
    const countOf = (some: Part[]): number => some.reduce((sum, { puts }) => sum + puts.length, 0)
    if (this.#isDryRun) {
      this.written += countOf(parts)
      return undefined
    }
    const marker: Put = { type: 'put', key: bytesOf(prefix + MARKER), value: this.#moment }
    let hasCollision = false
    const batch = async (some: Part[]): Promise<void> => {
      const puts = new Map<Put, ConditionalPut>()
      for (const { puts: own, after } of some) {
        if (after !== undefined && !puts.has(after)) puts.set(after, { put: after, expected: after.value })
        for (const put of own) puts.set(put, { put, expected: null })
      }
      if (some.length < parts.length) puts.set(marker, { put: marker })
      if (await this.#into.writeIf([...puts.values()])) {
        this.written += countOf(some)
      } else if (some.length > 1) {
        await batches.write(some.slice(0, some.length >>> 1))
        await batches.write(some.slice(some.length >>> 1))
      } else {
        // An equal key, such as that of a band, is no loss.
        const [{ puts: own }] = some as [Part]
        const values = await this.#into.getMany(own.map(({ key }) => key))
        hasCollision ||= own.some(({ value }, i) => values[i] === undefined || Buffer.compare(values[i], value) !== 0)
      }
    }
    const batches: BatchWriter<Part> = new BatchWriter<Part>({ batch })
    for (const part of parts) {
      const size = part.puts.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
      await batches.add(part, size)
    }
    await batches.flush()
    if ((await this.#into.getMany([marker.key]))[0] !== undefined) await this.#into.del(marker.key)
    return hasCollision ? 'collision' : undefined
  }
}

function bytesOf (key: string): Buffer {
  return Buffer.from(key, 'latin1')
}
