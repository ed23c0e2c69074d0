import v8 from 'node:v8'
import vm from 'node:vm'
import type { AnyLevel } from '../../base/any-level.ts'
import { OwnProperties } from '../../database/own-properties.ts'
import { privateApi } from '../../database/private-api.ts'
import { assertReadableLogs } from '../../store/leveldb/readable-logs.ts'
import { withoutGuard } from '../split-keys/split-key-guard.ts'

/** The most garbage collections that `abandon()` forces. Finalizers get a turn of the event loop after each. */
const COLLECTIONS_MAX = 10

/**
 * Makes a database with `multithreading` safe to close while other threads may have it open.
 *
 * In classic-level, the instance that opens a shared LevelDB first owns its block cache, and `close()` frees that cache
 * even if others still use it. An instance that is garbage collected gives up its share, and frees no cache. So a
 * hidden instance opens first, and a set-aside has it collected. See `spec/autopilot.md`, "Files".
 */
export class CacheOwner {
  readonly #properties: OwnProperties
  #owner: AnyLevel | null = null

  /** Wraps the opening and closing of `db`. `Store` is the class that implements `db`. */
  constructor (db: AnyLevel, Store: new (location: string) => AnyLevel, location: string) {
    const properties = this.#properties = new OwnProperties(db)
    const [open, close] = [properties.original('_open'), properties.original('_close')]
    properties.wrap('_open', async (options: { multithreading?: boolean }) => {
      // A subclass or a patch may have work to do before LevelDB opens.
      const isPlain = withoutGuard(open()) === Reflect.get(Store.prototype as object, '_open')
      const needsOwner = options.multithreading === true && isPlain
      if (needsOwner) {
        await assertReadableLogs(location)
        this.#owner ??= await openCollectable(new Store(location), options)
      }
      try {
        await open().call(db, options)
      } catch (error) {
        await this.#close()
        throw error
      }
    })
    properties.wrap('_close', async () => {
      await close().call(db)
      await this.#close()
    })
  }

  /** Whether the hidden instance is open, so that closing the program's instance frees no cache. */
  get isOpen (): boolean { return this.#owner !== null }

  /**
   * Tries to have the hidden instance garbage collected, leaving the cache to other threads. The caller must verify the
   * result.
   */
  async abandon (): Promise<void> {
    if (this.#owner === null) return
    const collect = garbageCollector()
    const abandoned = new WeakRef(this.#owner)
    this.#owner = null
    for (let i = 0; i < COLLECTIONS_MAX; i++) {
      await nextTurn()
      collect()
      const isCollected = abandoned.deref() === undefined
      await nextTurn()
      if (isCollected) return
    }
  }

  /**
   * Restores the database's `_open()` and `_close()`, unless the hidden instance is open: the wrapper must still close
   * it.
   */
  uninstall (): void { if (this.#owner === null) this.#properties.restore() }

  async #close (): Promise<void> {
    const owner = this.#owner
    this.#owner = null
    if (owner !== null) await privateApi(owner)._close()
  }
}

async function openCollectable (instance: AnyLevel, options: object): Promise<AnyLevel> {
  // Cancels the opening that the constructor has scheduled.
  await instance.close()
  // The binding keeps an instance from being collected until its first close.
  await privateApi(instance)._close()
  await privateApi(instance)._open(options).catch(async (error: unknown) => {
    await privateApi(instance)._close()
    throw error
  })
  return instance
}

function garbageCollector (): () => void {
  const exposed = (): unknown => vm.runInNewContext('globalThis.gc')
  let gc = exposed()
  if (typeof gc !== 'function') {
    v8.setFlagsFromString('--expose-gc')
    gc = exposed()
    v8.setFlagsFromString('--no-expose-gc')
  }
  if (typeof gc !== 'function') throw new Error('With the option multithreading, it needs Node.js to close the store')
  return gc as () => void
}

function nextTurn (): Promise<void> {
  return new Promise(resolve => setImmediate(resolve))
}
