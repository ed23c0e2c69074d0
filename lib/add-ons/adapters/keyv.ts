import { EventEmitter } from 'events'
import type { Bytes } from '../../base/bounded-reads.ts'
import { AS_BYTES, textOf } from '../../base/bounded-reads.ts'
import { optional, optionsOf } from '../../base/options.ts'
import { Namespace } from './keyv-namespace.ts'
import { toTtl } from './record.ts'
import type { Backend, StoreOptions } from './storage.ts'
import { failFastAfterMs, AdapterStorage, sublevelName } from './storage.ts'

/** This many characters from each end of a value suffice to find its expiry time. */
const END_LENGTH = 40

export interface KeyvStoreOptions extends StoreOptions {
  /** The name of the store's sublevel. Default: `keyv`. */
  name?: string | undefined
}

const readOptions = optionsOf<KeyvStoreOptions>()({ name: optional(sublevelName, 'keyv'), failFastAfterMs })

/** A storage adapter for Keyv 5 and 6. Give each Keyv its own, since Keyv sets its `namespace`. */
export class KeyvStore extends EventEmitter {
  /** Keyv 5 offers `iterator()` only for the dialects on its list. */
  readonly opts: Record<string, unknown> = { dialect: 'etcd' }
  readonly #storage: AdapterStorage
  readonly #namespace = new Namespace()

  constructor (replicator: Backend, options: KeyvStoreOptions = {}) {
    super()
    this.#storage = new AdapterStorage(replicator, readOptions(options))
  }

  get namespace (): string | undefined { return this.#namespace.name }
  set namespace (name: string | undefined) {
    this.#namespace.assign(name, this.listenerCount('error'))
    // Keyv 5 binds `iterator()` right after setting the namespace, so this closure knows which cache calls it. Keyv's
    // test suite needs that: it iterates the second of two caches that share a store.
    if (this.#namespace.isShared) this.iterator = () => this.#iterate({ name })
  }

  /** Each Keyv 6 reads this once, when it takes the store, and Keyv 5 never. The two differ in what they expect. */
  get capabilities (): any {
    this.#namespace.keyv6Count++
    return undefined
  }

  async get (key: string): Promise<any> {
    const stored = this.#namespace.keyOf(key)
    return await this.#read([stored], async () => this.#unexpired(stored, await this.#storage.db.get(stored)))
  }

  async getMany (keys: string[]): Promise<any[]> {
    const stored = this.#stored(keys)
    return await this.#read(stored, async () => {
      const values = await this.#storage.db.getMany(stored)
      return await Promise.all(stored.map((key, i) => this.#unexpired(key, values[i])))
    })
  }

  async has (key: string): Promise<boolean> {
    return await this.get(key) !== undefined
  }

  /** Decodes only the ends of each value, which show its expiry, so values stay off the heap. */
  async hasMany (keys: string[]): Promise<boolean[]> {
    const stored = this.#stored(keys)
    return await this.#read(stored, async () => {
      const values = await this.#storage.db.getMany<string, Uint8Array>(stored, AS_BYTES)
      const unexpired = await Promise.all(stored.map((key, i) => this.#unexpired(key, endsOf(values[i]))))
      return unexpired.map(ends => ends !== undefined)
    })
  }

  async set (key: string, value: unknown, ttl?: number): Promise<boolean> {
    await this.setMany([{ key, value, ttl }])
    return true
  }

  /** One write. Resolves with a `true` for each entry, which Keyv 5 passes on although its types say `void`. */
  async setMany (entries: Array<{ key: string, value: unknown, ttl?: number | undefined }>): Promise<any> {
    const storage = this.#storage
    const puts = entries.map(({ key, value, ttl }) => {
      if (typeof value !== 'string') throw new TypeError("A value must be a string: keep Keyv's serialization on")
      // Keyv 5 passes NaN on, and never expires such a value.
      const ttlMs = typeof ttl === 'number' && !Number.isNaN(ttl) ? toTtl(ttl) : undefined
      return { type: 'put' as const, key: this.#namespace.keyOf(key), value, ttlMs }
    })
    const only = puts.length === 1 ? puts[0] : undefined
    if (only !== undefined && storage.hasOpenBatch(only.key)) {
      // Sets and deletes that alternate would otherwise need a commit each, and reads would wait for all of those.
      storage.availability.assertReady()
      await storage.onKey(only.key, 'write', async record => { record.put(only.value, only.ttlMs ?? Infinity) })
    } else await storage.write(puts.map(({ key }) => key), 'put', () => storage.db.batch(puts))
    return entries.map(() => true)
  }

  async delete (key: string): Promise<boolean> {
    return (await this.#delete([key]))[0] === true
  }

  /** One write. Resolves with whether all of the keys were there; for Keyv 6, with whether each was. */
  async deleteMany (keys: string[]): Promise<any> {
    const found = await this.#delete(keys)
    return this.#namespace.keyv6Count > 0 ? found : found.every(Boolean)
  }

  async clear (): Promise<void> {
    await this.#storage.clear(this.#namespace.rangeFor())
  }

  async * iterator (): AsyncGenerator<[key: string, value: any], void> {
    yield * this.#iterate()
  }

  async * #iterate (caller?: { name: string | undefined }): AsyncGenerator<[key: string, value: any], void> {
    const range = this.#namespace.rangeFor(caller)
    this.#storage.availability.assertReadable()
    const entries = this.#entries(range)
    const first = await this.#storage.read({ prefix: range.gte }, () => entries.next()).catch(error => {
      // After a timeout, the first read may still be under way. The caller has its error already.
      void Promise.allSettled([entries.return()])
      throw error
    })
    try {
      if (first.done !== true) yield first.value
      yield * entries
    } finally {
      await entries.return()
    }
  }

  async * #entries (range: { gte: string, lt: string }): AsyncGenerator<[key: string, value: any], void> {
    for await (const [key, value] of this.#storage.db.iterator(range)) {
      if (await this.#unexpired(key, value) !== undefined) yield [key.slice(range.gte.length), value]
    }
  }

  #read<Result> (stored: string[], read: () => Promise<Result>): Promise<Result> {
    return this.#storage.availability.read(() => this.#storage.read(stored, read))
  }

  async #delete (keys: string[]): Promise<boolean[]> {
    const [storage, stored] = [this.#storage, this.#stored(keys)]
    if (stored.length === 1) {
      storage.availability.assertReady()
      return await storage.onKey(stored[0] as string, 'write', async record => {
        const found = await record.has()
        record.del()
        return [found]
      })
    }
    return await storage.write(stored, 'write', () => storage.transaction(async tx => {
      const found = await tx.hasMany(stored, { db: storage.db })
      for (const key of stored) void tx.del(key, { db: storage.db })
      return found
    }))
  }

  /**
   * Hides a value that has expired, because Keyv would delete it, and so turn a read into a replicated write. Keyv goes
   * by the time in the value, which passes a little before the key's TTL does. Only where that time cannot be read, as
   * in an encrypted value, the TTL decides.
   */
  async #unexpired (key: string, value: string | undefined): Promise<string | undefined> {
    if (value === undefined) return undefined
    if (!/^\{("value":|"expires":|\})/.test(value)) return await this.#storage.timeLeft(key) === 0 ? undefined : value
    const [, expires] = /[{,]"expires":([-+.\de]+)\}$/.exec(value.slice(-END_LENGTH)) ?? []
    return Number(expires) <= Date.now() ? undefined : value
  }

  #stored (keys: string[]): string[] {
    return keys.map(key => this.#namespace.keyOf(key))
  }
}

function endsOf (value: Bytes): string | undefined {
  if (value === undefined || value.length <= 2 * END_LENGTH) return textOf(value)
  return `${textOf(value.subarray(0, END_LENGTH))}${textOf(value.subarray(-END_LENGTH))}`
}
