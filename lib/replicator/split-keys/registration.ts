import { resolve } from 'node:path'
import type { AnyLevel } from '../../base/any-level.ts'
import type { Interception } from '../../database/intercept.ts'
import { privateApi, rootOf } from '../../database/private-api.ts'
import { CheckedMarker } from '../../store/leveldb/checked-marker.ts'
import { corruptionIn } from '../../store/store-error.ts'
import { ForwardingStore } from './forwarding-store.ts'
import { levelDbLocationOf, SplitKeyGuard } from './split-key-guard.ts'
import type { CheckedPart } from './store-check.ts'

export interface RegistrationHost {
  warn (message: string): void
  /** Fails the node if the error says that the store is damaged. */
  onReadError (error: unknown): void
}

/** One replicator's use of the `SplitKeyGuard` of its root database. */
export interface GuardRegistration {
  start (interception: Interception): void
  /**
   * Stops checking and healing, and resolves when `uninstall()` is safe. `purges` also deletes the file with the
   * check's progress.
   */
  stop (purges?: boolean): Promise<void>
  uninstall (): void
}

/** Guards a replicator's database against split keys. Returns null for a store other than LevelDB. */
export function registerWithGuard (db: AnyLevel, { warn, onReadError }: RegistrationHost): GuardRegistration | null {
  const location = levelDbLocationOf(db)
  if (location === null) return null
  const guard = SplitKeyGuard.of(db) ?? new ForwardingStore(rootOf(privateApi(db)), location)
  let part: CheckedPart | null = null
  const onError = (error: unknown): void => {
    if (corruptionIn(error) !== null) onReadError(error)
    else warn(`LevelDB's keys could not be checked or healed, and will be later: ${(error as Error).message}`)
  }
  return {
    start ({ store, directory }) {
      part = { prefix: store.prefix, directory: resolve(directory as string), warn, onError }
      guard.add(part)
    },
    async stop (purges = false) {
      if (part === null) return
      await guard.stop(part)
      if (purges) new CheckedMarker(part.directory).remove()
    },
    uninstall () { guard.remove(part) }
  }
}
