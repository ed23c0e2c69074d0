import { EventEmitter } from 'events'
import type { Replicator } from '../../index.ts'
import { optional, optionsOf } from '../base/options.ts'
import { Table, tableName, toTtl } from './table.ts'
import { inOrder } from './write-order.ts'

export interface KeyvStoreOptions {
  /** The name of its sublevel. Default: `keyv`. */
  name?: string | undefined
}

const readOptions = optionsOf<KeyvStoreOptions>()({ name: optional(tableName, 'keyv') })

/**
 * A storage adapter for Keyv 5 and 6. Give each Keyv its own, since Keyv sets its `namespace`. Keyv itself skips the
 * values that have expired.
 */
export class KeyvStore extends EventEmitter {
  /** Keyv 5 offers `iterator()` only for the dialects on its list. */
  readonly opts: Record<string, unknown> = { dialect: 'etcd' }
  namespace: string | undefined = undefined
  readonly #table: Table

  constructor (replicator: Replicator<any>, options: KeyvStoreOptions = {}) {
    super()
    this.#table = new Table(replicator, readOptions(options).name)
  }

  async get (key: string): Promise<any> {
    return await this.#table.db.get(this.#prefix + key)
  }

  async getMany (keys: string[]): Promise<any[]> {
    return await this.#table.db.getMany(this.#prefixed(keys))
  }

  async has (key: string): Promise<boolean> {
    return (await this.hasMany([key]))[0] === true
  }

  async hasMany (keys: string[]): Promise<boolean[]> {
    const [table, stored] = [this.#table, this.#prefixed(keys)]
    const found = await table.transaction(tx => Promise.all(stored.map(key => table.read(tx, key))))
    return found.map(entry => entry !== undefined)
  }

  async set (key: string, value: unknown, ttl?: number): Promise<boolean> {
    await this.setMany([{ key, value, ttl }])
    return true
  }

  /** One write. Resolves with a `true` for each entry, which Keyv 5 passes on although its types say `void`. */
  async setMany (entries: Array<{ key: string, value: unknown, ttl?: number | undefined }>): Promise<any> {
    const { db } = this.#table
    const puts = entries.map(({ key, value, ttl }) => {
      if (typeof value !== 'string') throw new TypeError("A value must be a string: keep Keyv's serialization on")
      const ttlMs = typeof ttl === 'number' ? toTtl(ttl) : undefined
      return { type: 'put' as const, key: this.#prefix + key, value, ttlMs }
    })
    await inOrder(db, puts.map(({ key }) => key), 'plain', () => db.batch(puts))
    return entries.map(() => true)
  }

  async delete (key: string): Promise<boolean> {
    return await this.deleteMany([key])
  }

  /** One write. Resolves with whether all of them were there. */
  async deleteMany (keys: string[]): Promise<boolean> {
    const [{ db }, stored] = [this.#table, this.#prefixed(keys)]
    return await inOrder(db, stored, 'transaction', () => this.#table.transaction(async tx => {
      const found = await tx.hasMany(stored, { db })
      for (const key of stored) void tx.del(key, { db })
      return found.every(Boolean)
    }))
  }

  async clear (): Promise<void> {
    await this.#table.db.clear(this.#range)
  }

  async * iterator (): AsyncGenerator<[key: string, value: any], void> {
    const range = this.#range
    for await (const [key, value] of this.#table.db.iterator(range)) yield [key.slice(range.gte.length), value]
  }

  /** In quotes, so that no namespace is a prefix of another. */
  get #prefix (): string {
    return JSON.stringify(this.namespace ?? '')
  }

  /** `#` is the character after the closing quote. */
  get #range (): { gte: string, lt: string } {
    return { gte: this.#prefix, lt: `${this.#prefix.slice(0, -1)}#` }
  }

  #prefixed (keys: string[]): string[] {
    return keys.map(key => this.#prefix + key)
  }
}
