import { codes, ReplicatorError } from './base/errors.ts'
import { HIDDEN_LEVEL } from './core/model/level.ts'
import type { KeyRange } from './core/model/read-set.ts'
import type { Kernel } from './kernel.ts'
import { kernelOf } from './kernel.ts'
import { fixedLimits } from './limits.ts'
import { reachLevel } from './node/reach-level.ts'
import { HIDDEN, hiddenOwners } from './store/keys.ts'
import { Transaction } from './transactions/transaction.ts'
import { compareBytes } from './wire/bytes.ts'
import type { Operation } from './wire/operations.ts'
import { encodeOperations } from './wire/operations.ts'

export type Owner = keyof typeof hiddenOwners

export function hiddenKey (owner: Owner, text = ''): Uint8Array {
  return Uint8Array.of(...HIDDEN, hiddenOwners[owner], ...new TextEncoder().encode(text))
}

/** All keys of an owner. */
export function hiddenRange (owner: Owner): KeyRange {
  return [hiddenKey(owner), Uint8Array.of(...HIDDEN, hiddenOwners[owner] + 1)]
}

/** Reads and writes the hidden key space of a replicator, for locks and archives. No hook or event sees that. */
export class HiddenSpace {
  readonly #kernel: Kernel

  private constructor (kernel: Kernel) {
    this.#kernel = kernel
  }

  /** Of a replicator, a user's wrapper of one, or a wrapped database; null for anything else. */
  static of (owner: { readonly db?: unknown }): HiddenSpace | null {
    const kernel = kernelOf(owner)
    return kernel && new HiddenSpace(kernel)
  }

  /** The level of the cluster; 0 while this node knows of none. */
  get level (): number { return this.#kernel.runner.node.core?.knownView?.level ?? 0 }

  /** This node knows that the cluster has a hidden space. */
  get exists (): boolean { return this.level >= HIDDEN_LEVEL }

  /** Makes the cluster rise to that. `what` needs it. */
  async create (what: string): Promise<void> {
    await this.#kernel.runner.opened()
    await reachLevel(this.#kernel.runner.node, what, HIDDEN_LEVEL)
  }

  /** One write, in order with the other writes of this node. None of its keys is ephemeral. */
  async write (operations: readonly Operation[]): Promise<void> {
    const { runner } = this.#kernel
    if (!runner.isOpen) await runner.opened()
    const body = encodeOperations(operations)
    const { value: bytesMax } = fixedLimits[runner.node.standing.isObserver ? 'observerWriteBytes' : 'hiddenWriteBytes']
    if (body.length > bytesMax) {
      const message = `A write of ${body.length} bytes exceeds the limit of ${bytesMax} for this kind of node`
      throw new ReplicatorError(codes.tooLarge, message, { outcome: 'aborted' })
    }
    await runner.node.requests.write(body, '')
  }

  transaction<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result> {
    return this.#kernel.transaction(fn)
  }

  /** Adds a write to a transaction. */
  writeIn (tx: Transaction, operation: Operation): void {
    Transaction.viewOf(tx).write([operation], 0, false)
  }

  /** The last key of a range, as a transaction sees it. `within`: see `Store.keys()`. */
  async lastIn (tx: Transaction, range: KeyRange, within?: KeyRange): Promise<Uint8Array | undefined> {
    const view = Transaction.viewOf(tx)
    const { snapshot, writes } = view
    const read = view.range(range, true)
    const written = writes.between(...range)
    let last = written.filter(({ type }) => type === 'put').at(-1)?.key
    const limit = 1 + written.filter(({ type }) => type === 'del').length
    const options = { reverse: true, limit, snapshot, isShort: true, ...within && { within } }
    snapshot?.ref()
    try {
      for await (const keys of this.#kernel.runner.interception.store.keys({ gte: range[0], lt: range[1] }, options)) {
        for (const key of keys) {
          if (writes.get(key) === undefined && (last === undefined || compareBytes(key, last) > 0)) last = key
        }
      }
    } finally {
      snapshot?.unref()
    }
    if (last === undefined) read.end()
    else read.reach(last = new Uint8Array(last))
    return last
  }

  /** Deletes a range, some keys at a time. */
  async clear ([gte, lt]: KeyRange): Promise<void> {
    const { runner } = this.#kernel
    await runner.opened()
    await runner.node.requests.sync()
    for await (const keys of runner.interception.store.keys({ gte, lt })) await this.#delete(keys)
  }

  async #delete (keys: readonly Uint8Array[]): Promise<void> {
    const bytes = keys.reduce((sum, key) => sum + key.length, 0)
    if (keys.length === 1 || bytes <= fixedLimits.clearBytes.value / 2) {
      return await this.write(keys.map(key => ({ type: 'del', key })))
    }
    await this.#delete(keys.slice(0, keys.length >>> 1))
    await this.#delete(keys.slice(keys.length >>> 1))
  }
}
