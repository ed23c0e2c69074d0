/** The load generator. It runs in the process that writes, next to the database, as an application would. */
import { setTimeout as delay } from 'node:timers/promises'
import { freshKey, numberedKey, valueOf } from './entries.ts'
import type { Entry } from './entries.ts'
import { zipf } from './zipf.ts'

/** Whatever can be written to. */
export interface Writer {
  put (key: string, value: string): Promise<unknown>
  batch (entries: Entry[]): Promise<unknown>
  /** A linearizable read. Only a mixed load needs it. */
  get? (key: string): Promise<string | undefined>
}

export interface LoadSpec {
  /** So many loops, each with one write after the other. */
  concurrency: number
  valueBytes: number
  /** Entries per write. One is a put, more are a batch. Default: 1. */
  perWrite?: number
  /** All loops together begin no more writes than that. Default: as many as they can. */
  perSecond?: number
  /** Each loop sleeps this long before a write, and does not make up for a pause. Default: not at all. */
  restMs?: number
  /** The same keys again and again, instead of fresh ones: for batches that shall not fill the disk. */
  sameKeys?: boolean
  /**
   * Each write is a transaction: of one that reads its key, or of one that counts up a key that all share, and makes no
   * new entry. Default: a plain write.
   */
  transaction?: 'read and write' | 'counter'
  /** Reads and overwrites of numbered keys, which a fill has written before, in a Zipf distribution. Default: only writes. */
  mix?: Mix
}

export interface Mix {
  keys: number
  /** From 0 to 1. */
  readShare: number
}

/** What has happened since `mark`. */
export interface LoadWindow {
  seconds: number
  /** One for each operation that has completed, in any order. */
  latenciesMs: Float64Array
  /** Those of the reads among them. */
  readLatenciesMs: Float64Array
  /** User and system time of the process. */
  cpuMicros: number
}

export interface LoadMethods {
  startLoad (spec: LoadSpec): void
  /** Begins to measure: what was before was for warming up. */
  markLoad (): void
  takeLoad (): LoadWindow
  /** Resolves when this many more writes are acknowledged, or the load has failed. */
  awaitWrites (count: number): Promise<void>
  /** Resolves with the number of new entries since the start, once all that was called is acknowledged. */
  stopLoad (): Promise<number>
  /** Exactly so many operations. Resolves with the number of new entries. */
  runLoad (spec: LoadSpec, count: number): Promise<number>
  fill (spec: Fill): Promise<void>
}

/** Of a client of etcd or Redis. */
export interface PeerMethods extends LoadMethods {
  /** How many keys its server has. */
  count (): Promise<number>
}

export class Load {
  readonly #writer: Writer
  readonly #transactions: Partial<Record<NonNullable<LoadSpec['transaction']>, Writer>>
  #latenciesMs: number[] = []
  #readLatenciesMs: number[] = []
  #markedAt = 0
  #markedCpu = process.cpuUsage()
  #running = false
  #loops: Array<Promise<void>> = []
  #entries = 0

  constructor (writer: Writer, transactions: Partial<Record<NonNullable<LoadSpec['transaction']>, Writer>> = {}) {
    this.#writer = writer
    this.#transactions = transactions
  }

  get methods (): LoadMethods {
    return {
      startLoad: (spec) => { this.start(spec) },
      markLoad: () => { this.mark() },
      takeLoad: () => this.take(),
      awaitWrites: (count) => this.awaitWrites(count),
      stopLoad: () => this.stop(),
      runLoad: (spec, count) => this.run(spec, count),
      fill: (spec) => fill(this.#writer, spec)
    }
  }

  start (spec: LoadSpec, count = Infinity): void {
    if (this.#running) throw new Error('the load has not been stopped')
    const { perWrite = 1, sameKeys = false, transaction, mix } = spec
    const writer = transaction === undefined ? this.#writer : this.#transactions[transaction]!
    const isNew = !sameKeys && transaction !== 'counter' && mix === undefined
    const mixed = mix === undefined ? null : mixedOperation(writer, mix, spec.valueBytes)
    let left = count
    this.#running = true
    this.#entries = sameKeys ? perWrite : 0
    const pace = spec.perSecond === undefined ? null : new Pace(spec.perSecond)
    this.#loops = Array.from({ length: spec.concurrency }, async () => {
      while (this.#running && left-- > 0) {
        await (spec.restMs === undefined ? pace?.turn() : delay(spec.restMs))
        const begun = performance.now()
        const done = await (mixed === null ? write(writer, perWrite, spec.valueBytes, sameKeys) : mixed())
        const latencyMs = performance.now() - begun
        this.#latenciesMs.push(latencyMs)
        if (done === 'read') this.#readLatenciesMs.push(latencyMs)
        if (isNew) this.#entries += perWrite
      }
    })
    // One that fails is reported when the load is stopped, which need not be soon.
    for (const loop of this.#loops) loop.catch(() => { this.#running = false })
  }

  async run (spec: LoadSpec, count: number): Promise<number> {
    this.start(spec, count)
    await Promise.all(this.#loops)
    return await this.stop()
  }

  mark (): void {
    this.#latenciesMs = []
    this.#readLatenciesMs = []
    this.#markedAt = performance.now()
    this.#markedCpu = process.cpuUsage()
  }

  take (): LoadWindow {
    const { user, system } = process.cpuUsage(this.#markedCpu)
    return {
      seconds: (performance.now() - this.#markedAt) / 1000,
      latenciesMs: Float64Array.from(this.#latenciesMs),
      readLatenciesMs: Float64Array.from(this.#readLatenciesMs),
      cpuMicros: user + system
    }
  }

  async awaitWrites (count: number): Promise<void> {
    const total = this.#latenciesMs.length + count
    while (this.#running && this.#latenciesMs.length < total) await delay(50)
  }

  async stop (): Promise<number> {
    this.#running = false
    await Promise.all(this.#loops)
    this.#latenciesMs = []
    this.#readLatenciesMs = []
    return this.#entries
  }
}

function write (writer: Writer, perWrite: number, valueBytes: number, sameKeys: boolean): Promise<unknown> {
  if (perWrite === 1) return writer.put(freshKey(), valueOf(valueBytes))
  return writer.batch(Array.from({ length: perWrite }, (_, i) => ({ key: sameKeys ? numberedKey(i) : freshKey(), value: valueOf(valueBytes) })))
}

function mixedOperation (writer: Writer, { keys, readShare }: Mix, valueBytes: number): () => Promise<'read' | 'write'> {
  const get = writer.get?.bind(writer)
  if (get === undefined) throw new Error('a mixed load needs a client that can read')
  const pick = zipf(keys)
  return async () => {
    const key = numberedKey(pick(Math.random()))
    if (Math.random() >= readShare) {
      await writer.put(key, valueOf(valueBytes))
      return 'write'
    }
    const value = await get(key)
    if (value?.length !== valueBytes) throw new Error(`${key} was read as ${JSON.stringify(value)}, not as ${valueBytes} bytes`)
    return 'read'
  }
}

/** Lets turns pass at an even rate, however few timers there are: a timer has only milliseconds. */
class Pace {
  readonly #perMs: number
  readonly #from = performance.now()
  #given = 0
  #tick: Promise<void> | null = null

  constructor (perSecond: number) {
    this.#perMs = perSecond / 1000
  }

  async turn (): Promise<void> {
    while (this.#given >= (performance.now() - this.#from) * this.#perMs) {
      this.#tick ??= new Promise((resolve) => {
        setTimeout(() => {
          this.#tick = null
          resolve()
        }, 1)
      })
      await this.#tick
    }
    this.#given++
  }
}

export interface Fill {
  entries: number
  valueBytes: number
  /** Numbered keys, in their order, are for those who have to know them. Default: fresh ones. */
  numbered?: boolean
}

/** Writes many entries, as quickly as it goes. */
export async function fill (writer: Writer, { entries, valueBytes, numbered = false }: Fill): Promise<void> {
  const perWrite = 100
  let next = 0
  const loop = async (): Promise<void> => {
    while (next < entries) {
      const first = next
      next = Math.min(entries, first + perWrite)
      await writer.batch(Array.from({ length: next - first }, (_, i) => ({ key: numbered ? numberedKey(first + i) : freshKey(), value: valueOf(valueBytes) })))
    }
  }
  await Promise.all(Array.from({ length: 8 }, loop))
}
