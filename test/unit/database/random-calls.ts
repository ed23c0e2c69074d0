/**
 * Random programs for a database. The same seed makes the same calls, in the same turns, so the transcripts of a plain
 * and a wrapped database must be equal. Calls overlap only where abstract-level defines the result: a read sees the
 * state at its call, whatever is written afterwards.
 */
import { inspect } from 'node:util'
import { Random } from '../../../lib/tools/sim/random.ts'

const keys = ['a', 'b', 'ba', 'c', 'd', 'e', 'é', 'f']
/** Other nodes write this entry again and again. No program changes it. */
export const noise = { key: '~noise', value: '"same"' }

type Call = () => Promise<unknown>

export class RandomCalls {
  readonly transcript: string[] = []
  /** The methods and options that were used. */
  readonly used = new Set<string>()
  readonly #random: Random
  readonly #root: any
  readonly #levels: any[]
  #snapshots: any[] = []

  constructor (db: any, seed: number) {
    this.#random = new Random(seed)
    this.#root = db
    const sublevel = this.#use(db, 'sublevel', 'sub')
    this.#levels = [db, db, sublevel, sublevel.sublevel('deep', { valueEncoding: 'json' })]
  }

  /** Some writes, one after the other; then, in one turn, reads and the writes that they must not see. */
  async round (): Promise<void> {
    // On any database, a chained batch() throws until its sublevel has opened.
    await Promise.all(this.#levels.map(level => level.open({ passive: true })))
    const random = this.#random
    for (let left = 1 + random.below(3); left > 0; left--) {
      const [label, write] = random.chance(0.1) ? this.#clear() : this.#write(this.#some(keys))
      await this.#record(label, write)
    }
    if (random.chance(0.25)) this.#snapshots.push(this.#use(this.#root, 'snapshot'))

    const reads = Array.from({ length: 1 + random.below(3) }, () => random.chance(0.5) ? this.#point() : this.#range())
    const later = this.#some(keys).map(key => this.#write([key])[1]())
    if (random.chance(0.5)) await Promise.all(later)
    for (const [label, finish] of reads) await this.#record(label, finish)
    await Promise.all(later)
    if (this.#snapshots.length > 1) await this.#snapshots.shift().close()
  }

  async end (): Promise<void> {
    for (const snapshot of this.#snapshots.splice(0)) await snapshot.close()
    await this.#record('all', () => this.#root.iterator().all())
  }

  async #record (label: string, call: Call): Promise<void> {
    const result = await call().catch(({ code, name }) => `throws ${code ?? name}`)
    this.transcript.push(`${label}: ${show(result)}`)
  }

  #use (target: any, method: string, ...args: any[]): any {
    this.used.add(method)
    const options = args.at(-1)
    if (options?.constructor === Object) for (const name of Object.keys(options)) this.used.add(name)
    return target[method](...args)
  }

  #some<T> (items: readonly T[]): T[] {
    return [...new Set(Array.from({ length: 1 + this.#random.below(4) }, () => this.#random.pick(items)))]
  }

  /** Each option with a chance of a third. */
  #options (choices: Record<string, readonly unknown[]>): Record<string, any> {
    const entries = Object.entries(choices).map(([name, values]) => [name, this.#random.pick(values)])
    return Object.fromEntries(entries.filter(([, value]) => this.#random.chance(1 / 3) && value !== undefined))
  }

  #readOptions (more: Record<string, readonly unknown[]> = {}): Record<string, any> {
    const options = this.#options({
      keyEncoding: ['buffer', 'view', 'hex'],
      valueEncoding: ['utf8', 'buffer', 'view', 'json', 'base64'],
      fillCache: [true, false],
      ...more
    })
    const snapshot = this.#random.chance(0.4) ? this.#snapshots.at(-1) : undefined
    return snapshot === undefined ? options : { ...options, snapshot }
  }

  #value (): string {
    return JSON.stringify(String(this.#random.below(1000)).padEnd(this.#random.pick([0, 0, 40, 9000]), '.'))
  }

  #write (written: string[]): [string, Call] {
    const random = this.#random
    const level = random.pick(this.#levels)
    const options = { valueEncoding: 'utf8', ...this.#options({ sync: [true] }) }
    const operations = written.map(key => random.chance(0.7)
      ? { type: 'put', key, value: this.#value(), valueEncoding: 'utf8' }
      : { type: 'del', key })
    const [{ type, key, value }] = operations as [any]
    const call = random.pick([
      () => type === 'put' ? this.#use(level, 'put', key, value, options) : this.#use(level, 'del', key, options),
      () => this.#use(level, 'batch', operations, options),
      () => this.#use(this.#root, 'batch', operations.map(operation => ({ ...operation, sublevel: level === this.#root ? undefined : level }))),
      () => {
        const batch = level.batch()
        for (const { type, key, value } of operations) type === 'put' ? batch.put(key, value, options) : batch.del(key)
        return this.#use(batch, 'write')
      }
    ])
    return [`write ${written.join()}`, call]
  }

  #clear (): [string, Call] {
    const level = this.#random.pick(this.#levels)
    const options = { ...this.#options({ gte: keys, gt: keys, limit: [0, 1, 2], reverse: [true] }), lt: noise.key }
    const snapshot = this.#random.chance(0.3) ? this.#snapshots.at(-1) : undefined
    return [`clear ${show(options)}`, () => this.#use(level, 'clear', { ...options, snapshot })]
  }

  /** The read is called now; the returned function gives its result. */
  #point (): [string, Call] {
    const random = this.#random
    const level = random.pick(this.#levels)
    const method = random.pick(['get', 'has', 'getSync', 'getMany', 'hasMany'])
    const options = this.#readOptions()
    const wanted = this.#some([...keys, noise.key])
    const encoded = wanted.map(key => encode(key, options['keyEncoding']))
    const result = (async () => this.#use(level, method, method.endsWith('Many') ? encoded : encoded[0], options))()
    result.catch(() => {})
    return [`${method} ${wanted.join()} ${show({ ...options, snapshot: 'snapshot' in options })}`, () => result]
  }

  #range (): [string, Call] {
    const random = this.#random
    const level = random.pick(this.#levels)
    const method = random.pick(['iterator', 'iterator', 'keys', 'values'])
    const options = this.#readOptions({
      reverse: [true],
      limit: [0, 1, 3, -1, Infinity],
      highWaterMarkBytes: [0, 50, 100_000],
      // Without both, classic-level gives no entries at all, which abstract-level does not allow.
      ...method === 'iterator' ? { [random.pick(['keys', 'values'])]: [false] } : {}
    })
    const label = `${method} ${show({ ...options, snapshot: 'snapshot' in options })}`
    const keyOf = (key: string) => encode(key, options['keyEncoding'])
    const bounds = this.#options(random.pick([{ gt: keys, lt: keys }, { gte: keys, lte: keys }, { gte: keys }]))
    for (const [name, key] of Object.entries(bounds)) options[name] = keyOf(key)
    const controller = new AbortController()
    const iterator = this.#use(level, method, { ...options, signal: controller.signal })

    const target = keyOf(random.pick(keys))
    const size = random.pick([1, 2, 1000])
    const ways: Record<string, Call> = {
      all: () => this.#use(iterator, 'all'),
      // Only the first: later sizes depend on what the store has read ahead.
      nextv: async () => [await this.#use(iterator, 'nextv', size), await iterator.all(), iterator.count],
      next: async () => [await this.#use(iterator, 'next'), await iterator.next(), iterator.count, iterator.limit],
      seek: async () => {
        this.#use(iterator, 'seek', target)
        return [await iterator.next(), await iterator.all()]
      },
      loop: async () => {
        const items = []
        for await (const item of iterator) items.push(item)
        return items
      },
      abort: async () => {
        controller.abort()
        return await iterator.next()
      }
    }
    const way = random.pick(Object.keys(ways))
    return [`${label} ${show(bounds)} ${way}`, () => ways[way]!().finally(() => iterator.close())]
  }
}

function encode (key: string, encoding: string | undefined): string | Uint8Array {
  const bytes = Buffer.from(key)
  return { buffer: bytes, view: new Uint8Array(bytes), hex: bytes.toString('hex') }[encoding ?? ''] ?? key
}

/** With the classes of all values, and with their lengths. */
export function show (value: unknown): string {
  return inspect(value, { depth: 5, breakLength: Infinity, compact: true, maxStringLength: 12, maxArrayLength: 40 })
}
