/** Gives a restore its turn in a cluster: the lock, and the right to use a database that refuses all other calls. */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { AnyLevel } from '../../base/any-level.ts'
import { kernelOf } from '../../replicator/kernel/kernel.ts'
import type { Lockable } from '../lock/index.ts'
import { acquire } from '../lock/index.ts'
import { RESTORE_LOCK } from '../lock/name.ts'
import { RestoreFence } from './restore-fence.ts'

type Steps<Result> = (fence: RestoreFence | null) => Promise<Result>

/** Identifies the calls of one restore. Work that outlives the restore, as from a listener, finds no `caller`. */
interface Scope { caller: { readonly fence: RestoreFence['write'] | null } | undefined }

const scopes = new WeakMap<AnyLevel, AsyncLocalStorage<Scope>>()

/** Runs `steps` as calls of a restore. With a `fence`, all their plain writes go through it. */
export async function asRestore<Result> (
  db: AnyLevel, steps: () => Promise<Result>, fence: RestoreFence | null = null
): Promise<Result> {
  const kernel = kernelOf({ db })
  if (kernel === null) return await steps()
  const storage = scopes.getOrInsertComputed(kernel.db, () => new AsyncLocalStorage())
  kernel.restore.findCaller = () => storage.getStore()?.caller
  const scope: Scope = { caller: { fence: fence?.write ?? null } }
  try {
    return await storage.run(scope, steps)
  } finally {
    scope.caller = undefined
  }
}

/** Runs `steps` under the restore lock of the cluster of `db`, if that cluster has locks. */
export async function withRestoreLock<Result> (db: AnyLevel, steps: Steps<Result>): Promise<Result> {
  const kernel = kernelOf({ db })
  const owner = (kernel?.replicator ?? db) as Lockable & { sync (): Promise<void> }
  // An observer can be empty only because it is behind.
  if (kernel?.settings.role === 'observer') await owner.sync()
  // Below the level of the hidden space, a lock's ticket would count as data.
  const hasLocks = kernel === null || (kernel.settings.consistency !== 'eventual' && kernel.hidden.exists)
  if (!hasLocks) return await asRestore(db, () => steps(null))
  return await asRestore(db, async () => {
    const lock = await acquire(owner, RESTORE_LOCK, { queue: true })
    // A client only awaits its turn, and writes nothing.
    const fence = kernel && new RestoreFence(kernel, lock)
    // The lock ends with its owner, and a failed release must not hide the result.
    return await asRestore(db, () => steps(fence), fence).finally(() => (fence ?? lock).release().catch(() => {}))
  })
}
