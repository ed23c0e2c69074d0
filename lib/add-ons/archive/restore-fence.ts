import { abortError } from '../../base/abort-error.ts'
import { captureContext } from '../../base/context.ts'
import { codes, notWritten } from '../../base/errors.ts'
import { hiddenKey } from '../../replicator/kernel/hidden.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import type { RawSnapshot } from '../../replicator/kernel/raw-snapshot.ts'
import type { Mark } from '../../replicator/kernel/serving.ts'
import { Serving } from '../../replicator/kernel/serving.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { RESTORING } from '../../store/own-keys.ts'
import type { Lockable } from '../lock/index.ts'
import { acquire, Lock } from '../lock/index.ts'
import { RESTORE_LOCK } from '../lock/name.ts'

/**
 * Commits the writes of a restore only while its lock's ticket exists. Each has the ticket in its read set, so it
 * precedes the ticket's deletion in the log, however long this process stalls. Unlike in a transaction, that read does
 * not count towards `writeBytesMax`, so every value that could be written can be restored.
 */
export class RestoreFence {
  /** The lock's own writes must not go through this fence. */
  readonly #unfenced = captureContext()
  readonly #kernel: Kernel
  readonly #serving: Serving
  #lock: Lock
  /** The ticket's key, and a log position at which it existed. Null until a write has looked for it. */
  #proof: Promise<{ key: Uint8Array, mark: Mark }> | null = null
  /** The restore has made no write after this log position. */
  #writtenUpTo: number

  constructor (kernel: Kernel, lock: Lock) {
    this.#kernel = kernel
    this.#serving = new Serving(kernel.db)
    this.#lock = lock
    this.#writtenUpTo = this.#serving.applied
  }

  release (): Promise<void> { return this.#lock.release() }

  async transaction (fn: (tx: Transaction) => Promise<void>): Promise<void> {
    await (this.#proof = this.#prove())
    const { line, key } = Lock.ticketOf(this.#lock)
    await this.#kernel.hidden.transaction(async tx => {
      if (!await line.has(tx, key)) throw lostError()
      await fn(tx)
    })
    this.#writtenUpTo = this.#serving.applied
  }

  /** Commits a plain write. */
  readonly write = async (body: Uint8Array, idempotencyKey: string): Promise<void> => {
    for (;;) {
      const proof = this.#proof ??= this.#prove()
      const { key, mark } = await proof
      const deadline = this.#kernel.env.now() + this.#kernel.settings.writeTimeoutMs
      // A position taken after the commit could already lie beyond the ticket's deletion.
      const before = this.#serving.mark()
      try {
        await this.#serving.writeUnlessChanged(body, idempotencyKey, [], key, mark, deadline)
        this.#writtenUpTo = this.#serving.applied
        // The coordinator does not check the read of a repeated write.
        if (idempotencyKey === '' && this.#proof === proof) this.#proof = Promise.resolve({ key, mark: before })
        return
      } catch (error) {
        if ((error as { code?: unknown }).code !== codes.conflict) throw error
        // The ticket is gone, or the mark is too old for the coordinator to check.
        if (this.#proof === proof) this.#proof = null
      }
    }
  }

  async #prove (): Promise<{ key: Uint8Array, mark: Mark }> {
    for (let isRenewed = false; ; isRenewed = true) {
      const key = hiddenKey('locks', Lock.ticketOf(this.#lock).key)
      const mark = await this.#read(async snapshot => {
        if (isRenewed && await snapshot.wasWritten(RESTORING, this.#writtenUpTo + 1)) throw lostError()
        const [ticket] = await snapshot.getMany([key])
        return ticket && { line: snapshot.placeAt(snapshot.position + 1).line, position: snapshot.position }
      })
      if (mark !== undefined) return { key, mark }
      if (this.#kernel.members !== 1) throw lostError()
      // A pause or a step of the clock also ends the lock of a lone member. It continues unless another restore has.
      const owner = this.#kernel.replicator as Lockable
      this.#lock = await this.#unfenced(() => acquire(owner, RESTORE_LOCK, { queue: true }))
    }
  }

  async #read<Result> (read: (snapshot: RawSnapshot) => Promise<Result>): Promise<Result> {
    const snapshot = await this.#kernel.snapshot(new AbortController().signal).catch((error: unknown) => {
      throw notWritten(error)
    })
    return await read(snapshot).finally(() => snapshot.close())
  }
}

function lostError (): Error {
  return abortError('The restore has lost its lock, so another process may have continued it. Call it again', undefined)
}
