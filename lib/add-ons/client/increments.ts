import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { nextTurnOf } from '../../base/wait.ts'
import { fixedLimits } from '../../config/limits.ts'
import { keyBytesOf, databaseOptionOf } from '../../database/decoder.ts'
import { Backlog } from '../../replicator/transactions/backlog.ts'
import { Call, DEADLINE_SHARE } from '../../replicator/transactions/call.ts'
import type { TimeLimit } from '../../replicator/transactions/deadline.ts'
import { DeadlineTimer } from '../../replicator/transactions/deadline.ts'
import { nameConflict } from '../../replicator/transactions/conflict-key.ts'
import type { IncrementOptions } from '../../replicator/transactions/increment.ts'
import { isReserved } from '../../store/keys.ts'
import type { ArgsOf } from '../../wire/client-messages.ts'
import { INCREMENTS_MAX } from '../../wire/client-messages.ts'
import { isWatched } from '../handle/hooks.ts'
import type { Pipeline } from './pipeline.ts'
import type { Session } from './session.ts'

type Counter = Pick<ArgsOf<'increment'>, 'key' | 'isJson' | 'ttlMs'>

/** Beyond this many unanswered batches, further ones wait in the backlog. */
const BATCHES_MAX = 512

/** Increments with the same timeout, which share the last one's deadline. */
interface Batch extends TimeLimit {
  readonly amounts: number[]
  readonly beganAt: number
}

/** Batches concurrent increments of a key. The node computes the sums, so the client need not read the key. */
export class Increments {
  readonly #db: AnyLevel
  readonly #session: Session
  readonly #pipeline: Pipeline
  readonly #batches = new Map<string, { readonly batch: Batch, readonly sums: Promise<readonly number[] | null> }>()
  readonly #backlog: Backlog
  #unanswered = 0

  constructor (db: AnyLevel, session: Session, pipeline: Pipeline) {
    this.#db = db
    this.#session = session
    this.#pipeline = pipeline
    this.#backlog = new Backlog(session.env, fixedLimits.backlog.value, pipeline)
  }

  /**
   * Resolves with the sum. After null or undefined, nothing was written, and the caller must fall back to a
   * transaction.
   */
  add (given: unknown, by: number, options: IncrementOptions): Promise<number | undefined> | null {
    const { idempotencyKey, signal, ttlMs, timeoutMs = this.#session.connector.settings.timeoutMs } = options
    const db: AnyLevel = databaseOptionOf(options) ?? this.#db
    const encoding = db.valueEncoding(options.valueEncoding)
    const isJson = encoding === db.valueEncoding('json')
    const isKnown = isJson || ['utf8', 'buffer', 'view'].includes(encoding.commonName)
    const isPlain = idempotencyKey === undefined && signal == null && typeof timeoutMs === 'number' && timeoutMs >= 1
    if (!isKnown || !isPlain || isWatched(db)) return null
    const key = new Uint8Array(keyBytesOf(db, this.#db, given, options.keyEncoding))
    if (isReserved(key) || this.#session.leases.holds(key)) return null

    const name = [key.toHex(), isJson, ttlMs, options.timeoutMs].join()
    const now = this.#session.env.now()
    let open = this.#batches.get(name)
    const isLate = open !== undefined && now - open.batch.beganAt > DEADLINE_SHARE * timeoutMs
    if (open === undefined || isLate || open.batch.amounts.length === INCREMENTS_MAX) {
      const hasOwnTimeout = options.timeoutMs !== undefined
      const batch: Batch = { amounts: [], beganAt: now, timeoutMs, hasOwnTimeout, deadline: now }
      open = { batch, sums: this.#flush(name, { key, isJson, ttlMs }, batch) }
      this.#batches.set(name, open)
    }
    open.batch.deadline = now + timeoutMs
    const index = open.batch.amounts.push(by) - 1
    return open.sums.then(sums => sums?.[index])
  }

  async #flush (name: string, counter: Counter, batch: Batch): Promise<readonly number[] | null> {
    await nextTurnOf(this.#session.env)
    if (this.#batches.get(name)?.batch === batch) this.#batches.delete(name)
    const earlier = [this.#pipeline.settled(), this.#session.writeBarrier()]
    const send = async (): Promise<readonly number[] | null> => {
      if (earlier.some(wait => wait !== null)) await this.#waitFor(Promise.all(earlier), batch)
      return await this.#send(counter, batch)
    }
    try {
      return await (this.#unanswered++ < BATCHES_MAX ? send() : this.#inBacklog(batch, send))
    } finally {
      this.#unanswered--
    }
  }

  async #inBacklog<Result> (batch: Batch, send: () => Promise<Result>): Promise<Result> {
    const { env, connector } = this.#session
    const options = batch.hasOwnTimeout ? { timeoutMs: Math.max(1, batch.deadline - env.now()) } : {}
    const call = new Call(env, send, options, connector.settings.timeoutMs, () => connector.waitingFor)
    try {
      return await this.#backlog.runBehind(call, () => {
        batch.deadline = call.deadline
        return send()
      })
    } finally {
      call.close()
    }
  }

  async #send (counter: Counter, batch: Batch): Promise<readonly number[] | null> {
    const { connector, tickets } = this.#session
    const { amounts, deadline } = batch
    const slot = await tickets.slots.take(deadline)
    try {
      const { sums } = await tickets.write(slot, deadline, (connection, ticket) => {
        const timeoutMs = connector.timeLeft(deadline)
        return connection.call('increment', { ticket, timeoutMs, ...counter, amounts }, deadline)
      })
      return sums
    } catch (error) {
      // Fall back to transactions: a single amount may be at fault, and their errors name the key as the caller does.
      if ((error as ReplicatorError).code === codes.notANumber) return null
      // The node's transaction reads no other user key.
      throw nameConflict(error, this.#db, this.#session.knowsChangedKeys ? counter.key : undefined)
    } finally {
      tickets.slots.free(slot)
    }
  }

  /** Progress in the write backlog extends a default timeout. */
  async #waitFor (earlier: Promise<unknown>, batch: Batch): Promise<void> {
    const { env, connector } = this.#session
    let timer!: DeadlineTimer
    const timeout = new Promise<never>((_resolve, reject) => {
      timer = new DeadlineTimer(env, batch, connector.timeLeft(batch.deadline), () => { reject(lateError()) })
    })
    try {
      timer.waitBehind(this.#pipeline)
      await Promise.race([timeout, earlier])
      timer.waitBehind(null)
    } finally {
      timer.cancel()
    }
  }
}

function lateError (): ReplicatorError {
  const message = 'The increment timed out behind earlier calls of this client, and was not applied: try again'
  return new ReplicatorError(codes.timeout, message, { outcome: 'aborted' })
}
