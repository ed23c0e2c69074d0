import type { Context } from '../../base/context.ts'
import { captureContext } from '../../base/context.ts'
import type { Timer } from '../../base/env.ts'
import { assert } from '../../base/errors.ts'
import { onAbort } from '../../base/wait.ts'
import { UNTRACED } from '../../replicator/transactions/call.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import { RecordedRun } from './recorded-run.ts'
import type { Storage } from './storage.ts'

/** Ends a job in `tx`. `isHeld` tells whether its claim is stored. */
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

/** Finished runs wait this long for the others of their group, so that they reach the same batch. */
const WAIT_MS = 10

/**
 * Runs the results of several jobs side by side, in one transaction that only reads. No run sees the writes of another.
 * A slow function keeps that transaction for its whole timeout, and the finished runs go on without it.
 */
export class RunGroup {
  readonly #storage: Storage
  /** Those that have no answer yet. */
  readonly #members = new Set<Member>()
  #hasBegun = false
  #running = 0
  #timer: Timer | undefined
  /** Finished runs have waited for a slow function once, so later ones go on at once. */
  #hasWaited = false

  constructor (storage: Storage) {
    this.#storage = storage
  }

  get size (): number { return this.#members.size }

  /**
   * Resolves with the finished run, or with null if it may not have read one state. Rejects with the error of the
   * group's transaction, if that fails first.
   */
  add (key: string, body: Body): Promise<RecordedRun | null> {
    assert(!this.#hasBegun, 'no run reads a state from before its handler has returned')
    return new Promise((resolve, reject) => {
      this.#members.add({ key, body, context: captureContext(), resolve, reject })
    })
  }

  /** Never rejects. */
  async run (signal: AbortSignal): Promise<void> {
    const options = { signal, [UNTRACED]: true }
    try {
      // If the transaction runs again, the reads of its first run do not count.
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
      else if (this.#hasWaited) this.#releaseEarly(tx)
      else this.#timer ??= storage.env.setTimer(() => { this.#releaseEarly(tx) }, WAIT_MS)
    })))
    unlisten()
    assert(Transaction.viewOf(tx).writes.size === 0, 'the transaction of a group writes nothing')
    return true
  }

  /** A client's node may have no snapshots, and a function may have caught the error of a read that the node caused. */
  #releaseEarly (tx: Transaction): void {
    const { snapshot } = Transaction.viewOf(tx)
    assert(snapshot !== null, 'a replicator without snapshots shares no results')
    this.#hasWaited = true
    if (!tx.signal.aborted) this.#release(snapshot.isOneState !== false)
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
