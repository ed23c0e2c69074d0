import { AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { OwnProperties } from '../../database/own-properties.ts'

interface Resource {
  close (): Promise<void>
}

/** Each takes its options last. */
const asyncReads = ['_get', '_getMany', '_has', '_hasMany']
const resourceMakers = ['_iterator', '_keys', '_values', '_snapshot']
const propertyNames = ['stats', 'sstables', 'approximate-memory-usage']
  .concat(Array.from({ length: 7 }, (_, level) => `num-files-at-level${level}`))
  .map(name => `leveldb.${name}`)

const guards = new WeakMap<AnyLevel, StoreGuard>()

/**
 * Lets the storage of a database close while the database stays open. LevelDB ends the process if it is closed with an
 * iterator or a snapshot open, or if either is used afterwards. Installed before the interception, so below it.
 */
export class StoreGuard {
  readonly #properties: OwnProperties
  readonly #resources = new Set<Resource>()
  /** Those of a storage that was replaced. */
  readonly #retired = new WeakSet<object>()

  readonly #db: AnyLevel
  /** Set during `whileReopening()`, with the last answers of `getProperty()`, which cannot wait. */
  #reopening: { readonly ended: Promise<unknown>, readonly properties: ReadonlyMap<unknown, unknown> } | null = null

  static of (db: AnyLevel): StoreGuard | undefined { return guards.get(db) }

  constructor (db: AnyLevel, isDetached: () => boolean) {
    guards.set(this.#db = db, this)
    const properties = this.#properties = new OwnProperties(db)
    const guard = (name: string, isAsync: boolean): void => {
      const method: unknown = Reflect.get(db, name)
      // The defaults of abstract-level call the other methods.
      if (typeof method !== 'function' || method === Reflect.get(AbstractLevel.prototype, name)) return
      const [original, makesResource] = [properties.original(name), resourceMakers.includes(name)]
      const guarded = (...args: unknown[]): unknown => {
        const reopening = this.#reopening
        if (reopening !== null && isAsync) return reopening.ended.then(() => guarded(...args))
        if (reopening !== null && name === 'getProperty') return reopening.properties.get(args[0]) ?? ''
        const snapshot = (args.at(-1) as { snapshot?: object } | null | undefined)?.snapshot
        if (isDetached() || (snapshot != null && this.#retired.has(snapshot))) {
          if (isAsync) return Promise.reject(replacedError())
          throw replacedError()
        }
        const result: unknown = original().apply(db, args)
        if (makesResource) this.#resources.add(result as Resource)
        return result
      }
      properties.wrap(name, guarded)
    }
    for (const name of [...asyncReads, ...Object.keys(db.supports.additionalMethods)]) guard(name, true)
    for (const name of [...resourceMakers, '_getSync', 'getProperty']) guard(name, false)
    const detach = properties.original('detachResource')
    properties.wrap('detachResource', (resource: Resource) => {
      this.#resources.delete(resource)
      detach().call(db, resource)
    })
  }

  /** Whether an iterator or a snapshot of the storage is open. */
  get hasResources (): boolean { return this.#resources.size > 0 }

  /** Calls wait, instead of failing, while `reopen` closes the storage and opens it again. */
  async whileReopening (reopen: () => Promise<void>): Promise<void> {
    const db = this.#db as AnyLevel & { getProperty (name: string): string }
    const properties = new Map(propertyNames.map(name => [name, db.getProperty(name)]))
    const reopened = reopen().finally(() => { this.#reopening = null })
    this.#reopening = { ended: Promise.allSettled([reopened]), properties }
    await reopened
  }

  /** Closes all iterators and snapshots. The storage has to be detached, so that no new ones are made. */
  async closeResources (): Promise<void> {
    const resources = [...this.#resources]
    for (const resource of resources) this.#retired.add(resource)
    await Promise.all(resources.map(resource => resource.close()))
  }

  uninstall (): void { this.#properties.restore() }
}

function replacedError (): ReplicatorError {
  return new ReplicatorError(
    codes.unreachable, 'This node is restarting, and has closed its store: read again when it is ready'
  )
}
