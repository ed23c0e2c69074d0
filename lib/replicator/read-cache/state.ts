import type { CacheHost } from '../../database/intercept.ts'
import type { PrivateLevel } from '../../database/private-api.ts'

/** The state that the parts of one cache share. No item refers to it, since it refers to the database. */
export class CacheState {
  readonly db: PrivateLevel
  /** Set when the cache is attached, which is before any read. */
  host!: CacheHost
  isOn = false
  /** Rises whenever a write ends, and at each reset. */
  version = 0
  /** The version at which each snapshot was taken. */
  readonly snapshotVersions = new WeakMap<object, number>()
  hits = 0
  misses = 0

  constructor (db: PrivateLevel) {
    this.db = db
  }

  /** The version of the store that a read sees; undefined if the read must bypass the cache. */
  versionOf (snapshot: object | null | undefined): number | undefined {
    if (!this.isOn) return undefined
    return snapshot == null ? this.version : this.snapshotVersions.get(snapshot)
  }

  /** A range read bypasses the database's methods, which it must not do once the program has patched them. */
  get servesRanges (): boolean {
    return this.isOn && this.db.status === 'open' && this.host.hasPlainReads()
  }
}
