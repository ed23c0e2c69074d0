/**
 * Restores the queues within a range. A queue's keys depend on each other, so it is restored only if the range covers
 * all of it, and it currently has no keys. Keys are latin1 strings here.
 */
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { possibleQueuesOf, QUEUE_SUBLEVELS, queueRegisteredBy, registryKeyOf } from '../queue/queue-keys.ts'
import { BatchWriter } from './batches.ts'
import type { Part, Put } from './queue-parts.ts'
import { partsOf } from './queue-parts.ts'
import type { ConditionalPut, RangeTarget, Span } from './range-target.ts'

/** A queue that was not restored, or only in part. */
export interface SkippedQueue {
  name: string
  /** The names of the enclosing sublevels, outermost first. */
  sublevel: string[]
  /**
   * `'in-use'`: the queue already has keys. `'range'`: the range covers only part of it. `'collision'`: it was
   * restored, except for jobs whose id or group was used during the restore.
   */
  cause: 'in-use' | 'range' | 'collision'
}

interface FoundQueue {
  readonly prefix: string
  cause: SkippedQueue['cause'] | undefined
  /** The archived entries, keyed without the prefix. Empty if the queue is skipped. */
  readonly entries: Map<string, Put>
  /** The entries that the database already has. */
  readonly same: Set<Put>
  isDifferent: boolean
}

/**
 * Exists while a queue is restored in several writes, so that a retry can resume. Its value identifies the restore
 * point.
 */
const MARKER = '!index!restoring'

export class QueueRestore {
  /** The number of keys written, or that a dry run would write. */
  written = 0
  readonly skipped: SkippedQueue[] = []
  readonly #into: RangeTarget
  readonly #span: Span
  readonly #moment: Buffer
  readonly #isDryRun: boolean
  /** Whether a prefix is that of a queue, in the archive or now. */
  readonly #isQueue = new Map<string, boolean>()
  /** The queues that may still receive entries. */
  readonly #open = new Map<string, FoundQueue>()

  constructor (into: RangeTarget, span: Span, moment: string, isDryRun: boolean) {
    this.#into = into
    this.#span = span
    this.#moment = Buffer.from(moment)
    this.#isDryRun = isDryRun
  }

  /** Learns which queues exist. Call with every archived key, even outside the range, before comparing entries. */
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

  /** Buffers a queue's entry. Call in key order. */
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
      // Check again: the queue may have come into use while the archive was read.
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
    // A drained queue may have only its registry key.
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
        // An existing key with the same value is not a collision.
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
