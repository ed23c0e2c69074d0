import { codes } from '../../base/errors.ts'
import { toBytes } from '../../base/text.ts'
import { readBytes } from '../../core/model/read-set.ts'
import { privateApi } from '../../database/private-api.ts'
import { ReadTracker, readsAt } from '../../database/read-tracker.ts'
import { TransactionStep, TransactionView } from '../../database/transaction-view.ts'
import { sendDirectly } from '../../database/write-calls.ts'
import { hiddenKey } from '../../replicator/kernel/hidden.ts'
import type { LocalNode } from '../../replicator/kernel/local-node.ts'
import type { Mark } from '../../replicator/kernel/serving.ts'
import type { FencedOperation } from './operation.ts'

const BYTES = { keyEncoding: 'view', valueEncoding: 'view' }
/** The coordinator may have forgotten the writes since an older mark, and a conflict costs a second round trip. */
const MARK_MS_MAX = 1000
const NONE = new Uint8Array(0)

/** Keeps the encoded write instead of adding it to the view, which no read follows. */
class EncodingStep extends TransactionStep {
  body: Uint8Array | null = null

  override writeEncoded (body: Uint8Array): void { this.body = body }
}

/**
 * Commits a member's fenced writes without a snapshot or a read. The previous commit has shown that the ticket existed
 * at a position after `#since`, and the coordinator refuses the write if the ticket was written after `#since`. See
 * "Direct commits" in `spec/active.md`.
 */
export class DirectCommit {
  readonly #node: LocalNode
  readonly #reads = new ReadTracker()
  /** A position before the previous commit; null if that commit failed, or there was none. */
  #since: Mark | null = null
  #markedAt = 0

  constructor (node: LocalNode, ticket: string) {
    this.#node = node
    this.#reads.onKey(hiddenKey('locks', ticket))
  }

  /** Commits the operations directly if it can, or else by `transact`. Resolves with whether the ticket existed. */
  async commit (operations: readonly FencedOperation[], transact: () => Promise<boolean>): Promise<boolean> {
    // A position taken after the commit could already lie beyond the ticket's deletion.
    const [before, now] = [this.#node.mark(), this.#node.kernel.env.now()]
    const since = now - this.#markedAt <= MARK_MS_MAX ? this.#since : null
    this.#since = null
    this.#markedAt = now
    const isActive = (since !== null && await this.#submit(operations, since)) || await transact()
    if (isActive) this.#since = before
    return isActive
  }

  /** Makes the next commit read the ticket. After a rewrite of the ticket, a direct commit would conflict. */
  reset (): void { this.#since = null }

  /** Resolves with false if nothing was written: after a conflict, or if a hook or a listener has to see the write. */
  async #submit (operations: readonly FencedOperation[], since: Mark): Promise<boolean> {
    const { db, settings: { writeBytesMax } } = this.#node.kernel
    const [root, view] = [privateApi(db), new TransactionView(null, this.#reads, null, writeBytesMax, null)]
    const step = new EncodingStep(view, 1, null)
    const plain = operations.map(({ type, key, value }) => ({ type, key: toBytes(key), value: toBytes(value ?? NONE) }))
    // This call checks and encodes the operations as a transaction does, before it returns.
    void sendDirectly(root, root, plain, BYTES, step)
    const [{ body }, reads] = [step, readsAt([this.#reads], since, 0)]
    if (body === null || body.length + readBytes(reads) > writeBytesMax) return false
    try {
      await this.#node.submit(body, reads)
      return true
    } catch (error) {
      if ((error as { code?: unknown }).code === codes.conflict) return false
      throw error
    }
  }
}
