import type { AbstractDatabaseOptions, AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { backgroundTimers, onAbort, withSignal } from '../../base/wait.ts'
import type { LocalNode } from '../../replicator/kernel/local-node.ts'
import { handleOf } from '../handle/index.ts'
import type { Fence } from './fence.ts'
import { BUSY_ADVICE } from './fence.ts'
import { FencedDatabase } from './fenced-database.ts'
import type { Lockable } from './ticket.ts'

/** One period in which this process is the active one. */
export interface Term {
  /** The lock's fencing token, which rises from term to term. */
  readonly token: number
  /**
   * Returns a new database on the replicated keys, as `new ClassicLevel(directory, options)` would. None of its writes
   * commits once another process has taken over. Closing it leaves the node running.
   */
  open<K = string, V = string>(options?: AbstractDatabaseOptions<K, V>): AbstractLevel<any, K, V>
}

export type ActiveJob<Result> = (signal: AbortSignal, term: Term) => Promise<Result>

/** A function that outlasts its term by this long causes a warning. */
const OVERDUE_MS = 10_000

interface TermLock {
  readonly name: string
  readonly token: number
  readonly signal: AbortSignal
  release (): Promise<void>
}

/**
 * Runs `fn` for one term. The fence and the lock end together. `stop` also aborts at a graceful shutdown, which leaves
 * both in place until `fn` has returned and its writes have settled.
 */
export async function runTerm<Result> (
  replicator: Lockable, node: LocalNode | null, lock: TermLock, fence: Fence, stop: AbortSignal, fn: ActiveJob<Result>
): Promise<Result> {
  const handle = handleOf(replicator)
  const subject = `runActive(${JSON.stringify(lock.name)})`
  const warn = (message: string): void => {
    // A node's `warn()` would log each text only once.
    if (node === null) handle.warn(`${subject}: ${message}`)
    else node.kernel.log(`${subject}: ${message}`)
  }
  const opened = new Set<{ close (): Promise<void> }>()
  const open: Term['open'] = options => {
    const db: AnyLevel = new FencedDatabase<any, any>(handle.db, fence, options)
    opened.add(db)
    return db.on('opening', () => opened.add(db)).on('closed', () => opened.delete(db))
  }
  let unlisten = (): void => {}
  let overdue: { cancel (): void } | undefined
  try {
    return await withSignal([fence.ended, stop], async signal => {
      // This listener follows that of `signal`, which so gets the fence's reason.
      unlisten = onAbort(fence.ended, () => {
        // A failed release is retried in the background.
        void Promise.allSettled([lock.release()])
        const { message, cause } = fence.ended.reason as Error
        warn(cause instanceof Error ? `${message}: ${cause.message}` : message)
        overdue = backgroundTimers(handle.env).setTimer(() => {
          warn(`The term ended ${OVERDUE_MS / 1000} s ago, but its function has not returned, ` +
            'or its databases have not closed. Until then, this process cannot become active again')
        }, OVERDUE_MS)
      })
      onAbort(lock.signal, () => { fence.end(`its lock may be lost. ${BUSY_ADVICE}`) })
      // A node with local reads may not have applied the last writes of the previous term yet.
      await fence.read(() => (replicator as Lockable & { sync (): Promise<void> }).sync())
      signal.throwIfAborted()
      ;(node ?? handle).info?.(`${subject}: This process is now active, with the token ${lock.token}`)
      return await fn(signal, { token: lock.token, open })
    })
  } finally {
    await Promise.allSettled([...opened].map(db => db.close()))
    unlisten()
    overdue?.cancel()
    fence.end('its function has ended')
  }
}
