import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { mergeWatcher } from '../../base/merge-watcher.ts'
import type { OwnSublevel } from '../../base/own-sublevel.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { RecordDraft } from './record.ts'
import type { StoreCall } from './store-call.ts'

/** What one call does with its key. It may run several times. If it throws, it must not have written. */
export type Step<Result> = (record: RecordDraft, tx: Transaction) => Promise<Result>

interface BatchHost {
  readonly db: OwnSublevel<string>
  readonly timeoutMs: number | undefined
  sync (): Promise<void>
  transaction<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result>
}

interface Entry {
  readonly call: StoreCall<any>
  readonly step: Step<unknown>
  /** Whether the call is on an observer, and must see all previously acknowledged writes. */
  readonly needsSync: boolean
}

/** The waiting calls on one key. They share a transaction, in their order, so a flood costs few writes. */
export class Batch {
  readonly #host: BatchHost
  readonly #key: string
  readonly #entries: Entry[] = []
  #isOpen = true

  constructor (host: BatchHost, key: string) {
    this.#host = host
    this.#key = key
  }

  /** Whether a call of this store can still join. */
  admits (host: BatchHost): boolean { return this.#isOpen && host.timeoutMs === this.#host.timeoutMs }

  add (entry: Entry): void { this.#entries.push(entry) }

  /** Settles each call. Resolves with whether a transaction succeeded. */
  async run (): Promise<boolean> {
    // The calls that are made in the same tick still join.
    await Promise.resolve()
    this.#isOpen = false
    const syncing = this.#entries.filter(({ call, needsSync }) => needsSync && !call.isOver)
    if (syncing.length > 0) {
      await this.#host.sync().catch(error => { for (const { call } of syncing) call.reject(error) })
    }
    return await this.#commit(this.#entries)
  }

  /** Bisects a refused batch until the offending call, such as an oversized session, fails alone. */
  async #commit (all: readonly Entry[]): Promise<boolean> {
    const entries = all.filter(({ call }) => !call.isOver)
    if (entries.length === 0) return false
    for (const { call } of entries) call.begin()
    try {
      for (const settle of await this.#host.transaction(tx => this.#apply(tx, entries))) settle()
      return true
    } catch (error) {
      if (entries.length > 1 && isRefusal(error)) {
        mergeWatcher()?.onDropped(error, [this])
        const half = entries.length >> 1
        return [await this.#commit(entries.slice(0, half)), await this.#commit(entries.slice(half))].includes(true)
      }
      mergeWatcher()?.onFailed(error, this)
      for (const { call } of entries) call.reject(error)
      return false
    }
  }

  /** Returns the functions that settle the calls, to be run after the commit. */
  async #apply (tx: Transaction, entries: readonly Entry[]): Promise<Array<() => void>> {
    const record = new RecordDraft(tx, this.#host.db, this.#key)
    const settlers: Array<() => void> = []
    for (const { call, step } of entries) {
      if (call.isOver) continue
      try {
        const result = await step(record, tx)
        settlers.push(() => { call.resolve(result) })
      } catch (error) {
        settlers.push(() => { call.reject(error) })
      }
    }
    record.flush()
    return settlers
  }
}

/** Whether a transaction has certainly had no effect, and has failed neither for lack of time nor in an outage. */
function isRefusal (error: unknown): boolean {
  const { code, outcome } = (error ?? {}) as Partial<ReplicatorError>
  return outcome !== 'unknown' && code !== codes.timeout && code !== codes.conflict && code !== codes.unreachable
}
