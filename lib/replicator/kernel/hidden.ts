import { compareBytes } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { toBytes } from '../../base/text.ts'
import { HIDDEN_LEVEL } from '../../core/model/level.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import type { KernelParts } from './kernel-parts.ts'
import { fixedLimits } from '../../config/limits.ts'
import { reachLevel } from '../../node/reach-level.ts'
import { HIDDEN, hiddenOwners } from '../../store/keys.ts'
import { decodeExpiry, decodeRow, expiryKey, originKey } from '../../store/layout.ts'
import { Transaction } from '../transactions/transaction.ts'
import type { Operation } from '../../wire/operations.ts'
import { encodeOperations } from '../../wire/operations.ts'

export type Owner = keyof typeof hiddenOwners

export function hiddenKey (owner: Owner, text = ''): Uint8Array {
  return Uint8Array.of(...HIDDEN, hiddenOwners[owner], ...toBytes(text))
}

/** Returns the range of hidden keys that belongs to one feature, such as locks. */
export function hiddenRange (owner: Owner): KeyRange {
  return [hiddenKey(owner), Uint8Array.of(...HIDDEN, hiddenOwners[owner] + 1)]
}

/** Reads and writes the hidden key space of a replicator, for locks and archives. No hook or event sees that. */
export class HiddenSpace {
  readonly #parts: KernelParts

  constructor (parts: KernelParts) {
    this.#parts = parts
  }

  /** The cluster's protocol level; 0 if unknown. */
  get level (): number { return this.#parts.runner.node.core?.knownView?.level ?? 0 }

  /** Whether the known protocol level supports hidden keys. */
  get exists (): boolean { return this.level >= HIDDEN_LEVEL }

  /** Raises the cluster's protocol level to one that supports hidden keys. `what` names the feature in errors. */
  async create (what: string): Promise<void> {
    await this.#parts.runner.lifecycle.until('node')
    await reachLevel(this.#parts.runner.node, what, HIDDEN_LEVEL)
  }

  /** Writes hidden keys atomically, in order with this node's other writes. The keys must not be ephemeral. */
  async write (operations: readonly Operation[], idempotencyKey = ''): Promise<void> {
    const { runner } = this.#parts
    if (runner.lifecycle.phase !== 'open') await runner.lifecycle.until('node')
    const body = encodeOperations(operations)
    const { value: bytesMax } = fixedLimits[runner.node.info.isObserver ? 'observerWriteBytes' : 'hiddenWriteBytes']
    if (body.length > bytesMax) {
      const message = `A write of ${body.length} bytes exceeds the limit of ${bytesMax} for this kind of node`
      throw new ReplicatorError(codes.tooLarge, message, { outcome: 'aborted' })
    }
    await runner.node.requests.write(body, idempotencyKey)
  }

  transaction<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result> {
    return this.#parts.transaction(fn)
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
      for await (const keys of this.#parts.runner.interception.store.keys({ gte: range[0], lt: range[1] }, options)) {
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

  /** Yields the locally applied keys of a range, in chunks. */
  keys ([gte, lt]: KeyRange): AsyncIterable<Uint8Array[]> {
    this.#parts.runner.trust.assert()
    return this.#parts.runner.interception.store.keys({ gte, lt })
  }

  /** The id of the node that owns an ephemeral key; null for any other key. */
  async ownerOf (key: Uint8Array): Promise<string | null> {
    const { store } = this.#parts.runner.interception
    const record = await store.get(expiryKey(key))
    const going = record && decodeExpiry(record)
    const row = going?.by === 'owner' ? await store.get(originKey(going.at)) : undefined
    return row === undefined ? null : decodeRow(row).node
  }

  /** Deletes a range, some keys at a time. */
  async clear (range: KeyRange): Promise<void> {
    const { runner } = this.#parts
    await runner.lifecycle.until('node')
    await runner.node.requests.sync()
    for await (const keys of this.keys(range)) await this.#delete(keys)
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
