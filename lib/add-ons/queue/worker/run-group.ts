import type { Context } from '../../../base/context.ts'
import { captureContext } from '../../../base/context.ts'
import type { Timer } from '../../../base/env.ts'
import { assert } from '../../../base/errors.ts'
import { onAbort } from '../../../base/wait.ts'
import { UNTRACED } from '../../../replicator/transactions/call.ts'
import { Transaction } from '../../../replicator/transactions/transaction.ts'
import { RecordedRun } from './recorded-run.ts'
import type { Storage } from '../storage.ts'

/** Ends a job and runs its result function in `tx`. `isHeld` resolves with whether the worker still holds the job. */
type Body = (tx: Transaction, isHeld: Promise<boolean | undefined>) => Promise<boolean>

interface Member {
  readonly key: string
  readonly body: Body
  readonly context: Context
  readonly resolve: (run: RecordedRun | null) => void
  readonly reject: (error: unknown) => void
  run?: RecordedRun
  isFinished?: boolean
}

/** How long finished result functions wait for the rest of their `RunGroup`, so that all can commit together. */
const WAIT_MS = 10

/**
 * Runs several jobs' result functions concurrently in one read-only transaction, isolated from each other's writes.
 * `add()` resolves once all have finished, so that they can commit together. After about `WAIT_MS`, it resolves for
 * those that have finished, while the slow ones keep running, up to the transaction's timeout.
 */
export class RunGroup {
  readonly #storage: Storage
  /** The members whose `add()` is still pending. */
  readonly #members = new Set<Member>()
  #hasBegun = false
  #running = 0
  #timer: Timer | undefined
  /** Whether the group's transaction reads from a snapshot; undefined until a slow function makes that matter. */
  #isSnapshot: boolean | undefined

  constructor (storage: Storage) {
    this.#storage = storage
  }

  get size (): number { return this.#members.size }

  /**
   * Adds a job's result function, for `run()` to execute. Resolves with the function's recorded reads and writes, or
   * with null if the reads may be inconsistent. Rejects if the group's transaction fails first.
   */
  add (key: string, body: Body): Promise<RecordedRun | null> {
    assert(!this.#hasBegun, 'no run reads a state from before its handler has returned')
    return new Promise((resolve, reject) => {
      this.#members.add({ key, body, context: captureContext(), resolve, reject })
    })
  }

  /** Executes all added functions in one transaction. Never rejects: errors go to the callers of `add()`. */
  async run (signal: AbortSignal): Promise<void> {
    const options = { signal, [UNTRACED]: true }
    try {
      // On a retry, the transaction returns false, which discards the runs: their reads may be inconsistent.
      this.#release(await this.#storage.transaction(async tx => !this.#hasBegun && await this.#runAll(tx), options))
      assert(this.#members.size === 0, 'the transaction of a group outlasts its functions')
    } catch (error) {
      for (const { run, reject } of this.#members) {
        run?.interrupt(error)
        reject(error)
      }
      this.#members.clear()
    }
    this.#timer?.cancel()
  }

  async #runAll (tx: Transaction): Promise<true> {
    const storage = this.#storage
    const members = [...this.#members]
    this.#hasBegun = true
    this.#running = members.length
    const areHeld = storage.has(tx, members.map(({ key }) => key))
    const unlisten = onAbort(tx.signal, () => { for (const { run } of this.#members) run?.interrupt(tx.signal.reason) })
    await Promise.all(members.map((member, i) => member.context(async () => {
      member.run = new RecordedRun(member.key, tx)
      await member.run.execute(storage, tx, own => member.body(own, areHeld.then(all => all[i])))
      member.isFinished = true
      if (--this.#running === 0) this.#timer?.cancel()
      else if (this.#isSnapshot !== undefined) this.#releaseEarly(tx)
      else this.#timer ??= storage.env.setTimer(() => { void this.#stopWaiting(tx) }, WAIT_MS)
    })))
    unlisten()
    assert(Transaction.viewOf(tx).writes.size === 0, 'the transaction of a group writes nothing')
    return true
  }

  async #stopWaiting (tx: Transaction): Promise<void> {
    const [probe] = await Promise.allSettled([assertSnapshot(this.#storage, tx)])
    this.#isSnapshot = probe.status === 'fulfilled'
    if (this.#running > 0) this.#releaseEarly(tx)
  }

  /**
   * Lets the finished result functions proceed without waiting for the slow ones. Their writes are discarded if `tx`
   * has no snapshot. They are also discarded after a failed read, since a function may have swallowed the error.
   */
  #releaseEarly (tx: Transaction): void {
    if (tx.signal.aborted) return
    this.#release(this.#isSnapshot === true && Transaction.viewOf(tx).snapshot?.failure == null)
  }

  #release (hasReadOneState: boolean): void {
    for (const member of this.#members) {
      const { run, isFinished, resolve } = member
      if (run === undefined || isFinished !== true) continue
      this.#members.delete(member)
      if (!hasReadOneState) run.discard()
      resolve(hasReadOneState ? run : null)
    }
  }
}

/** Rejects unless `tx` reads a snapshot. A client has to ask its node, whose store may have none. */
async function assertSnapshot (storage: Storage, tx: Transaction): Promise<void> {
  const { db, isClient } = storage.handle
  assert(Transaction.viewOf(tx).snapshot !== null, 'a replicator without snapshots shares no results')
  if (!isClient) return
  const key = storage.newProbeKey()
  const snapshot = db.snapshot()
  try {
    await db.get(key, { snapshot, keyEncoding: 'utf8' })
  } finally {
    await snapshot.close()
  }
  // A read in `tx` fails if the client has moved to another node, in which case the test above proves nothing.
  await storage.areTaken(tx, [key])
}
