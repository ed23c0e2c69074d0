import { AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { isShortage } from '../../base/shortage.ts'
import type { Interception } from '../../database/intercept.ts'
import { OwnProperties } from '../../database/own-properties.ts'

interface Resource {
  close (): Promise<void>
}

/** The asynchronous reads to guard. Each takes its options, and so any snapshot, as the last argument. */
const asyncReads = ['_get', '_getMany', '_has', '_hasMany']
const resourceMakers = ['_iterator', '_keys', '_values', '_snapshot']
const propertyNames = ['stats', 'sstables', 'approximate-memory-usage']
  .concat(Array.from({ length: 7 }, (_, level) => `num-files-at-level${level}`))
  .map(name => `leveldb.${name}`)

/**
 * Closes the storage of a database that stays open, and opens it again: for a restart, for autopilot, and for an image.
 * LevelDB ends the process if it is closed with an iterator or a snapshot open, or if either is used afterwards, so
 * this guards the methods that read.
 */
export class StoreReopener {
  readonly #properties: OwnProperties
  readonly #resources = new Set<Resource>()
  /** The iterators and snapshots that a reopening has closed. Reads from such a snapshot are refused. */
  readonly #retired = new WeakSet<object>()

  readonly #db: AnyLevel
  readonly #interception: () => Interception
  /** Set during `reopenUnnoticed()`. `properties` caches results for `getProperty()`, which is synchronous. */
  #reopening: { readonly ended: Promise<unknown>, readonly properties: ReadonlyMap<unknown, unknown> } | null = null

  constructor (db: AnyLevel, interception: () => Interception) {
    this.#db = db
    this.#interception = interception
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
        if (interception().isDetached || (snapshot != null && this.#retired.has(snapshot))) {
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

  /** Whether the storage is this replicator's alone, and all of its iterators and snapshots are known. */
  get canReopen (): boolean {
    const { isOpenedHere, store } = this.#interception()
    return isOpenedHere && !store.isShared
  }

  /** Whether a reopening is possible without closing any iterator or snapshot. */
  get canReopenUnnoticed (): boolean {
    return this.canReopen && this.#db.status === 'open' && this.#resources.size === 0
  }

  /** Closes all iterators and snapshots, and then the storage, unless it is closed. Reads fail until `open()`. */
  close (): Promise<void> {
    return this.#interception().detach(async () => {
      const resources = [...this.#resources]
      for (const resource of resources) this.#retired.add(resource)
      await Promise.all(resources.map(resource => resource.close()))
    })
  }

  open (): Promise<void> { return this.#interception().attach() }

  /** Runs `change` while the storage is closed. Calls wait meanwhile, instead of failing. */
  async reopenUnnoticed (change: () => Promise<void>): Promise<void> {
    const db = this.#db as AnyLevel & { getProperty (name: string): string }
    const properties = new Map(propertyNames.map(name => [name, db.getProperty(name)]))
    const reopened = this.#whileClosed(change).finally(() => { this.#reopening = null })
    this.#reopening = { ended: Promise.allSettled([reopened]), properties }
    await reopened
  }

  uninstall (): void { this.#properties.restore() }

  async #whileClosed (change: () => Promise<void>): Promise<void> {
    await this.close()
    try {
      await change()
    } catch (error) {
      // Stay closed in a shortage: LevelDB skips a write-ahead log that it cannot open. The node's restart waits for
      // descriptors.
      if (!isShortage(error)) await this.open()
      throw error
    }
    await this.open()
  }
}

function replacedError (): ReplicatorError {
  return new ReplicatorError(
    codes.unreachable, 'This node is restarting, and has closed its store: read again when it is ready'
  )
}
