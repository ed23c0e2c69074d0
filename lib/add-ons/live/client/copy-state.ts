import { asyncDispose } from '../../../base/async-dispose.ts'
import type { CopyError } from '../../../base/page/error.ts'
import type { Copy } from './mirror.ts'
import type { Watcher } from './internals.ts'
import { internalsOf } from './internals.ts'
import { Listeners } from './listeners.ts'
import type { Mutation, OutboxContents } from './outbox.ts'
import { mirrorsOf, WRITABLE } from './store.ts'

/** The lists are those of `copy.outbox()`. They are empty until it has been read, and without `mutators`. */
export interface CopyStateSnapshot {
  readonly status: Copy['status']
  /** `copy.error`, or else why the outbox could not be read. */
  readonly error: CopyError | null
  readonly pending: Readonly<OutboxContents['pending']>
  readonly rejected: Readonly<OutboxContents['rejected']>
}

/** A live view of a copy's status. Its functions need no `this`. */
export interface CopyState extends AsyncDisposable {
  /** Calls the listener after each new snapshot, until the returned function is called. */
  readonly subscribe: (listener: () => void) => () => void
  /** Returns the same object until the snapshot changes. */
  readonly getSnapshot: () => CopyStateSnapshot
  /** Drops the listeners, and keeps the last snapshot. The copy keeps running. */
  readonly close: () => void
}

/**
 * Keeps the status, the error and the mutations of a copy in a snapshot.
 *
 * @example
 * const state = copyState(copy)
 * const { status, pending } = useSyncExternalStore(state.subscribe, state.getSnapshot)
 */
export function copyState (copy: Copy<any, any, any>): CopyState {
  const { db, owner, watchers } = internalsOf(copy)
  const listeners = new Listeners<[]>()
  let snapshot: CopyStateSnapshot = { status: copy.status, error: copy.error, pending: [], rejected: [] }
  let failure: Error | null = null
  let [isReading, isReadDue, isPurged] = [false, false, false]
  /**
   * An ended mirror receives no messages. This channel still notices a purge, so that the snapshot stops listing the
   * deleted mutations. It is closed once the lists are empty.
   */
  let tabs: { close (): void } | undefined
  const hasEnded = (): boolean => copy.status === 'failed' || copy.status === 'closed'
  const unlisten = (): void => {
    tabs?.close()
    db.detachResource(tabs as never)
  }

  const publish = (lists: Pick<CopyStateSnapshot, 'pending' | 'rejected'>): void => {
    if (!watchers.has(watcher)) return
    // A purge or another login ends the mirror first, and deletes the outbox without a further message.
    isPurged ||= copy.status === 'failed' && copy.error?.code === 'LEVEL_REPLICATOR_CLOSED'
    const next = {
      status: copy.status,
      error: copy.error ?? failure,
      pending: reuse(snapshot.pending, isPurged ? [] : lists.pending),
      rejected: reuse(snapshot.rejected, isPurged ? [] : lists.rejected)
    }
    if (Object.entries(next).every(([name, value]) => value === snapshot[name as keyof typeof next])) return
    snapshot = next
    listeners.emit()
  }
  const read = async (): Promise<void> => {
    isReading = true
    while (isReadDue && db.status === 'open' && watchers.has(watcher)) {
      isReadDue = false
      try {
        const lists = await copy.outbox()
        failure = null
        publish(lists)
      } catch (error) {
        // Closing the database interrupts a read, which is no failure.
        if (db.status === 'open') failure = error as Error
        publish(snapshot)
      }
    }
    isReading = false
    if (snapshot.pending.length + snapshot.rejected.length === 0) unlisten()
  }
  const watcher: Watcher = delta => {
    if (delta !== undefined) return
    // Subscribe before publishing, because a listener may purge as soon as the mirror ends.
    if (hasEnded() && db.status === 'open') {
      db.attachResource((tabs ??= mirrorsOf(db, (message: { owner?: string }) => {
        isPurged ||= 'asks' in message && message.owner !== owner
        if (isPurged) watcher()
      })) as never)
    }
    publish(snapshot)
    isReadDue = owner.endsWith(WRITABLE)
    if (!isReading) void read()
  }
  watchers.add(watcher)
  watcher()
  return {
    subscribe: listeners.subscribe,
    getSnapshot: () => snapshot,
    close () {
      watchers.delete(watcher)
      unlisten()
      listeners.clear()
    },
    async [asyncDispose] () { this.close() }
  }
}

/** Keeps the identity of each known mutation, and of the list if it is unchanged. */
function reuse<Item extends Mutation> (before: readonly Item[], after: readonly Item[]): readonly Item[] {
  if (before.length === after.length && before.every(({ id }, i) => id === after[i]?.id)) return before
  const known = new Map(before.map(item => [item.id, item]))
  return after.map(item => known.get(item.id) ?? item)
}
