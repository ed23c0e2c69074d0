import { AbstractLevel } from 'abstract-level'
import { OwnProperties } from '../../database/own-properties.ts'
import type { PrivateLevel } from '../../database/private-api.ts'
import { ManifestTail } from '../../store/leveldb/manifest-tail.ts'
import { assertReadableLogs } from '../../store/leveldb/readable-logs.ts'
import { rejectOnceClosed } from './failed-close.ts'
import { BYTES, hasClassicApi, NativeStore, ownsLevelDb, withMethod } from './native-store.ts'
import { SplitKeyGuard } from './split-key-guard.ts'
import type { CheckedPart } from './store-check.ts'

/**
 * Guards the classic-level behind a database that forwards its calls to one, with a new guard for each opening. The
 * guard lies below whatever that database does to keys and values. See `spec/leveldb.md`, "Stores that transform".
 */
export class ForwardingStore {
  readonly #root: PrivateLevel
  readonly #location: string
  readonly #properties: OwnProperties
  readonly #native: NativeStore
  /** The replicated key prefix to guard; null before `add()`, and after `stop()`. */
  #part: CheckedPart | null = null
  #hasSeenOpening = false
  #attached: { readonly guard: SplitKeyGuard, readonly part: CheckedPart, readonly inner: PrivateLevel } | null = null

  constructor (root: PrivateLevel, location: string) {
    this.#root = root
    this.#location = location
    this.#properties = new OwnProperties(root)
    this.#native = new NativeStore(root, this.#properties)
    this.#properties.wrap('_open', (options: object) => this.#open(options))
    this.#properties.wrap('_close', () => this.#close())
  }

  add (part: CheckedPart): void {
    this.#part = part
    if (this.#root.status === 'open') this.#attach(null)
    // The opening may have begun before `_open()` was wrapped.
    else this.#root.once('open', () => { if (!this.#hasSeenOpening) this.#attach(null) })
  }

  async stop (): Promise<void> {
    this.#part = null
    await this.#attached?.guard.stop(this.#attached.part)
  }

  remove (): void {
    this.#detach()
    this.#properties.restore()
  }

  async #open (options: object): Promise<void> {
    this.#hasSeenOpening = true
    await assertReadableLogs(this.#location)
    const previous = ManifestTail.open(this.#location)
    try {
      await this.#native.call._open(options)
      this.#attach(previous)
    } finally {
      previous?.close()
    }
  }

  async #close (): Promise<void> {
    await this.#attached?.guard.stop(this.#attached.part)
    try {
      await this.#native.call._close()
    } catch (error) {
      // After a rejection, the database counts as open, and a node starts on it.
      if (this.#attached?.inner.status !== 'closed') throw error
      this.#attached.part.warn(`The store reported an error while closing: ${String(error)}`)
      rejectOnceClosed(this.#root, error)
    }
    this.#detach()
  }

  #attach (previous: ManifestTail | null): void {
    if (this.#part === null) return
    // Use a new object, since a guard never resumes one that it has stopped.
    const part = { ...this.#part }
    try {
      const inner = this.#findInner(part)
      if (inner === undefined) return
      const guard = SplitKeyGuard.behind(this.#root, inner, this.#location)
      this.#attached = { guard, part, inner }
      guard.add(part)
      guard.beginAfter(previous)
    } catch (error) {
      part.onError(error)
    }
  }

  #detach (): void {
    this.#attached?.guard.remove(this.#attached.part)
    this.#attached = null
  }

  /** Finds the inner database, which may be private, by watching where a new iterator attaches itself. */
  #findInner ({ onError, warn }: CheckedPart): PrivateLevel | undefined {
    const owners: Array<PrivateLevel & { readonly location?: unknown }> = []
    const { attachResource } = AbstractLevel.prototype
    function record (this: PrivateLevel, ...args: Parameters<typeof attachResource>): void {
      owners.push(this)
      attachResource.apply(this, args)
    }
    const iterator: object = withMethod(AbstractLevel.prototype, 'attachResource', record, () =>
      this.#native.iterator(this.#native.call, { ...BYTES, reverse: false, limit: 0 }))
    ;(iterator as { close (): Promise<void> }).close().catch(onError)
    const inner = owners.find(db => db.location === this.#location && db.status === 'open' && ownsLevelDb(db))
    if ([this.#root, ...owners].some(hasClassicApi) && !owners.some(ownsLevelDb)) {
      warn("The store is not a known version of classic-level, so LevelDB's split keys are not detected, and a read " +
        'can return an old value. Upgrade quorum-level, or use classic-level 3.0.0. See spec/leveldb.md')
    }
    return inner
  }
}
