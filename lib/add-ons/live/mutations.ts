import { randomUUID } from 'node:crypto'
import type { Transaction } from '../../../index.ts'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { abortable } from '../../base/wait.ts'
import type { Writer } from './events.ts'
import type { Call, MutatorTransaction, Push, Receipt } from './format.ts'
import { argsOf } from './format.ts'
import type { Range, Shape } from './shape.ts'
import { includes } from './shape.ts'

/** The record of one outbox: its last decided mutation, and the rejections of its last push. */
interface Device { n: number, id: string, rejected: Array<[n: number, reason: string]>, usedAt?: number }

const DEVICES_MAX = 100
const DEVICE_TTL_MS = 365 * 86_400_000
const REASON_MAX = 200
/** How long the transaction of a mutation may take, beyond the time of its mutator. */
const COMMIT_MS = 10_000

/** Errors of the database that the mutation itself causes, so that a retry would meet them again. */
const permanent = new Set<unknown>([
  codes.tooLarge, codes.reservedKey, codes.condition, codes.notANumber, codes.notSupported, codes.keyReused,
  codes.invalidRow, codes.invalidCursor,
  'LEVEL_INVALID_KEY', 'LEVEL_INVALID_VALUE', 'LEVEL_INVALID_PREFIX', 'LEVEL_DECODE_ERROR', 'LEVEL_HOOK_ERROR',
  'LEVEL_ENCODING_NOT_FOUND', 'LEVEL_ENCODING_NOT_SUPPORTED', 'LEVEL_ITERATOR_BUSY'
])

/** The only error whose message reaches the page. With a `cause`, that is reported on the server. */
class Rejection extends Error {}

/** Decides each mutation of a device once, in order: its writes and the device's record share one transaction. */
export class Mutations {
  readonly #source: Writer
  readonly #at: { db: AnyLevel, keyEncoding: 'utf8', valueEncoding: 'json' }
  readonly #timeoutMs: number
  readonly #onError: (error: Error) => void

  constructor (source: Writer, devices: AnyLevel, timeoutMs: number, onError: (error: Error) => void) {
    this.#source = source
    this.#at = { db: devices, keyEncoding: 'utf8', valueEncoding: 'json' }
    this.#timeoutMs = timeoutMs
    this.#onError = onError
  }

  /** Rejects if the push cannot be decided now. The page then repeats it. */
  async apply (push: Push, shape: Shape, signal: AbortSignal): Promise<Receipt> {
    if (push.device === null) return await this.#register(push.user, signal)
    let receipt: Receipt = 'unknown'
    for (const [i, call] of push.mutations.entries()) {
      signal.throwIfAborted()
      // A mutation outlives its request, so that one that hangs meets its deadline however soon the page gives up.
      receipt = await abortable(this.#decide(push, call, shape, signal), signal)
      if (typeof receipt === 'string') return i === 0 ? receipt : 'unknown'
    }
    return receipt
  }

  /** The server makes device ids, so a missing record was dropped, and is never that of a new device. */
  async #register (user: string, signal: AbortSignal): Promise<Receipt> {
    const device = randomUUID()
    await this.#source.transaction(async tx => {
      const all = await tx.iterator<string, Device>({ ...this.#at, gt: keyOf(user, ''), lt: keyOf(user, '~') }).all()
      all.sort(([, a], [, b]) => Number(b.usedAt) - Number(a.usedAt))
      for (const [key] of all.slice(DEVICES_MAX - 1)) await tx.del(key, this.#at)
      await this.#save(tx, keyOf(user, device), { n: 0, id: '', rejected: [] })
    }, { signal })
    return { device, rejected: [] }
  }

  async #decide (push: Push, call: Call, shape: Shape, request: AbortSignal): Promise<Receipt> {
    const deadline = new AbortController()
    try {
      return await this.#commit(push, call, tx => this.#run(tx, call, shape, deadline), deadline.signal)
    } catch (thrown) {
      const error: unknown = deadline.signal.reason ?? thrown
      // The application may close its sublevel when the request ends, and a mutator may wrap that error.
      if (isTransient(error) || (request.aborted && !(error instanceof Rejection))) throw error
      const { message, cause } = error instanceof Rejection ? error : { message: 'failed', cause: error }
      if (cause !== undefined) this.#onError(cause as Error)
      // The writes of the mutator are discarded. A second transaction records that, unless another request was first.
      return await this.#commit(push, call, message.slice(0, REASON_MAX))
    }
  }

  /** Runs a mutation, or records the reason of its rejection, unless it is decided already. */
  async #commit (
    { user, device, mutations }: Push, { n, id }: Call, outcome: string | ((tx: Transaction) => Promise<void>),
    signal?: AbortSignal
  ): Promise<Receipt> {
    const [key, first] = [keyOf(user, device as string), (mutations[0] as Call).n]
    return await this.#source.transaction(async (tx): Promise<Receipt> => {
      const record = await tx.get<string, Device>(key, this.#at)
      if (record === undefined) return 'forgotten'
      if (record.n >= first && mutations.find(each => each.n === record.n)?.id !== record.id) return 'unknown'
      const rejected = record.rejected.filter(([n]) => n >= first)
      if (n > record.n) {
        if (typeof outcome === 'string') rejected.push([n, outcome])
        else await outcome(tx)
        await this.#save(tx, key, { n, id, rejected })
      }
      return { device: device as string, rejected }
    }, { signal, timeoutMs: this.#timeoutMs + COMMIT_MS }) as Receipt
  }

  /** One run of a mutator. Aborting `deadline` ends its transaction, and makes its later writes harmless. */
  async #run (tx: Transaction, call: Call, shape: Shape, deadline: AbortController): Promise<void> {
    const { user, range, mutators = {} } = shape
    if (!Object.hasOwn(mutators, call.name)) throw new Rejection('no such mutator')
    const reads: Reads = { pending: 0, lastAt: 0, failure: undefined }
    const timer = setTimeout(() => {
      const error = new ReplicatorError(codes.timeout, `The mutator '${call.name}' ran for over ${this.#timeoutMs} ms`)
      // If one read has taken most of the time, the database has stalled, and the mutation is not to blame.
      const isStalled = reads.pending > 0 && performance.now() - reads.lastAt > this.#timeoutMs / 2
      deadline.abort(isStalled ? error : new Rejection('timeout', { cause: error }))
    }, this.#timeoutMs).unref()
    try {
      await mutators[call.name]?.(confine(tx, range, reads), argsOf(call), { user, tx })
    } catch (error) {
      throw reads.failure ?? error
    } finally {
      clearTimeout(timer)
    }
    if (reads.failure !== undefined) throw reads.failure
  }

  async #save (tx: Transaction, key: string, record: Device): Promise<void> {
    await tx.put(key, { ...record, usedAt: Date.now() }, { ...this.#at, ttlMs: DEVICE_TTL_MS })
  }
}

/** The reads of one run. After a transient `failure`, the run decides nothing, even if the mutator has caught it. */
interface Reads { pending: number, lastAt: number, failure: Error | undefined }

/** The transaction as a mutator sees it: only the keys of the range. */
function confine (tx: Transaction, range: Range, reads: Reads): MutatorTransaction {
  const { db } = range
  const reject = (reason: string): never => { throw new Rejection(reason) }
  const within = (key: unknown): unknown =>
    includes(range, Buffer.from(db.keyEncoding().encode(key) as string | Uint8Array)) ? key : reject('out of range')
  // A write that fails makes the transaction reject with its error.
  const ignore = (): void => {}
  return {
    async get (key) {
      reads.pending++
      reads.lastAt = performance.now()
      try {
        return await tx.get(within(key), { db })
      } catch (error) {
        if (isTransient(error)) reads.failure = error as Error
        throw error
      } finally {
        reads.pending--
      }
    },
    put (key, value) { tx.put(within(key), value, { db }).catch(ignore) },
    del (key) { tx.del(within(key), { db }).catch(ignore) },
    reject
  }
}

function isTransient (error: unknown): boolean {
  const code = (error as { code?: unknown } | null | undefined)?.code
  return typeof code === 'string' && code.startsWith('LEVEL_') && !permanent.has(code)
}

/** No user in JSON is a prefix of another. */
function keyOf (user: string, device: string): string {
  return JSON.stringify(user) + device
}
