import type { Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { mergeWatcher } from '../../base/merge-watcher.ts'
import { nextTurnOf } from '../../base/wait.ts'
import { optionLimits } from '../../config/limits.ts'
import { BACKLOG_MIN, QueueProgress } from '../../replicator/transactions/call.ts'
import type { TimeLimit } from '../../replicator/transactions/deadline.ts'
import { deadlineBehind } from '../../replicator/transactions/deadline.ts'
import type { Ticket } from '../../wire/client-messages.ts'
import type { Connection } from './connection.ts'
import { refuseLater, withOutcome } from './errors.ts'
import type { ClientSchema } from './schema.ts'
import type { Session } from './session.ts'
import { PLAIN_SLOT } from './slots.ts'

const [BATCH_WRITES, BATCH_BYTES] = [1000, 256 * 1024]
const [QUEUE_MAX, QUEUE_BYTES_MAX] = [optionLimits.queueMax.value, optionLimits.queueBytesMax.value]
/** A timer may fire this much before its time. */
const TIMER_SLACK_MS = 5

interface Write extends TimeLimit {
  readonly body: Uint8Array
  readonly idempotencyKey: string
  readonly calledAt: number
  /** Whether an attempt may have committed this write. */
  isInDoubt: boolean
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/**
 * Sends plain writes in call order, one batch at a time. Each attempt takes a new batch, so one write's timeout or
 * invalid data need not fail the others. Queued writes settle in order, and their deadlines rise. See `spec/client.md`,
 * "Batches".
 */
export class Pipeline {
  readonly #progress = new QueueProgress()
  readonly #session: Session
  readonly #schema: ClientSchema
  /** The unsettled writes of the current attempt. They precede those of the queue. */
  #batch: Write[] = []
  #queue: Write[] = []
  #queueBytes = 0
  /** Whether a batch has left a long queue behind, and no batch has emptied it since. */
  #hasBacklog = false
  /** Halves when a batch is refused, to isolate the offending write. Grows back with each commit. */
  #batchMax = BATCH_WRITES
  /** The ticket of the latest attempt that may still commit. */
  #unsettled: Ticket | null = null
  #timer: Timer | null = null
  /** The promise of the newest write, while there are writes. */
  #last: Promise<void> | null = null

  constructor (session: Session, schema: ClientSchema) {
    this.#session = session
    this.#schema = schema
  }

  /** When the backlog last made progress (see `QueueProgress`), which restarts default timeouts. */
  get progressAt (): number { return this.#progress.progressAt }

  write (body: Uint8Array, idempotencyKey: string): Promise<void> {
    if (this.#schema.holdsWrites()) return this.#schema.defer(() => this.write(body, idempotencyKey))
    const session = this.#session
    const { length } = this.#queue
    if (length >= QUEUE_MAX || (length > 0 && this.#queueBytes + body.length > QUEUE_BYTES_MAX)) {
      const message = `${length} writes (${this.#queueBytes} bytes) wait in this client: wait for some of them first`
      return refuseLater(session.env, new ReplicatorError(codes.queueFull, message, { outcome: 'aborted' }))
    }
    if (this.#last === null) void session.track(this.#pump())
    this.#queueBytes += body.length
    this.#last = new Promise((resolve, reject) => {
      const calledAt = session.env.now()
      const { timeoutMs } = session.connector.settings
      const deadline = calledAt + timeoutMs
      this.#queue.push({
        body, idempotencyKey, calledAt, timeoutMs, hasOwnTimeout: false, deadline, isInDoubt: false, resolve, reject
      })
    })
    return this.#last
  }

  /** Null, or resolves when the writes that were called so far have settled. */
  settled (): Promise<unknown> | null {
    const deferred = this.#schema.settled()
    return (deferred ?? this.#last) && Promise.allSettled([deferred, this.#last])
  }

  async #pump (): Promise<void> {
    const { env, connector } = this.#session
    // Waiting an event-loop turn batches concurrent callers, including those that the last batch just resolved.
    for (await nextTurnOf(env); this.#queue.length > 0; await nextTurnOf(env)) {
      // Let earlier gets queue for the connection first, so writes cannot overtake them.
      if (this.#session.gathering !== null) await this.#session.gathering
      const connection = connector.open ?? await this.#connect()
      this.#expire(env.now())
      if (connection !== null && this.#queue.length > 0) await this.#sendBatch(connection)
    }
    this.#batchMax = BATCH_WRITES
    this.#last = null
    this.#progress.endBacklog()
  }

  /** Resolves with null if no write is left. */
  async #connect (): Promise<Connection | null> {
    const { env, connector } = this.#session
    while (this.#queue[0] !== undefined) {
      const deadline = this.#deadlineOf(this.#queue[0])
      try {
        return await connector.connected(deadline)
      } catch (error) {
        // A refusal before the deadline concerns the client, and so each of its writes.
        const isRefusal = (error as ReplicatorError).code !== codes.timeout && env.now() + TIMER_SLACK_MS < deadline
        this.#expire(isRefusal ? Infinity : Math.max(deadline, env.now()), error)
      }
    }
    return null
  }

  /** Makes one attempt. The writes that it does not settle go back to the front of the queue. */
  async #sendBatch (connection: Connection): Promise<void> {
    const batch = this.#batch = this.#take()
    this.#hasBacklog = this.#queue.length > (this.#hasBacklog ? 0 : BACKLOG_MIN) || this.#queueBytes > BATCH_BYTES
    if (!this.#hasBacklog) this.#progress.endBacklog()
    // The node gets the latest deadline, and `#watch()` enforces the earlier ones.
    const deadline = this.#deadlineOf(batch.at(-1) as Write)
    const { idempotencyKey } = batch.at(-1) as Write
    this.#watch()
    try {
      const opening = this.#session.writeBarrier()
      if (opening !== null) await opening
      if (idempotencyKey !== '' && this.#unsettled !== null) {
        // A write with an idempotency key stores no receipt, so the earlier attempt could still commit after it.
        await this.#session.tickets.fence(this.#unsettled, deadline)
        this.#unsettled = null
      }
      const refreshing = this.#session.tickets.refresh(connection, deadline)
      if (refreshing !== null) await refreshing
      if (batch.length > 0) await this.#attempt(connection, batch, deadline)
    } catch (error) {
      for (const write of batch.splice(0)) fail(write, error)
    }
    this.#timer?.cancel()
    if (batch.length === 0) return
    for (const { body } of batch) this.#queueBytes += body.length
    this.#queue = [...batch.splice(0), ...this.#queue]
  }

  /** Writes that time out meanwhile are removed from `batch`. */
  async #attempt (connection: Connection, batch: Write[], deadline: number): Promise<void> {
    const { env, connector, tickets, leases } = this.#session
    const { idempotencyKey, calledAt, isInDoubt: wasInDoubt } = batch[0] as Write
    const [bodies, sending, unsettled] = [batch.map(({ body }) => body), leases.begin(), this.#unsettled]
    try {
      const attempt = await tickets.attempt(connection, PLAIN_SLOT, deadline, ticket => {
        this.#unsettled = ticket
        for (const write of batch) write.isInDoubt = true
        const timeoutMs = connector.timeLeft(deadline)
        return connection.call('write', { ticket, timeoutMs, idempotencyKey, bodies }, deadline)
      })
      if (attempt === 'void') {
        this.#unsettled = unsettled
        // A write with an idempotency key may have committed before its ticket became void.
        if (idempotencyKey === '') for (const write of batch) write.isInDoubt = false
        return
      }
      this.#unsettled = null
      if (this.#hasBacklog) this.#progress.onCommit(calledAt, env.now())
      this.#batchMax = Math.min(BATCH_WRITES, 2 * this.#batchMax)
      // The ephemeral keys of a write that has been rejected are not renewed.
      const awaited = bodies.slice(bodies.length - batch.length)
      leases.onWritten(awaited, 'answer' in attempt ? attempt.answer : attempt.yielded, sending)
      for (const { resolve } of batch.splice(0)) resolve()
    } catch (error) {
      if ((error as ReplicatorError).outcome !== 'aborted') throw error
      this.#unsettled = unsettled
      for (const write of batch) write.isInDoubt = wasInDoubt
      const isReadOnly = connector.settings.readOnly || connection.admission.isReadOnly
      if (bodies.length === 1 || isReadOnly || env.now() >= deadline) throw error
      mergeWatcher()?.onDropped(error, batch)
      this.#batchMax = Math.ceil(bodies.length / 2)
    }
  }

  /** Dequeues the next batch. A write with an idempotency key is sent alone. */
  #take (): Write[] {
    let [count, bytes] = [0, 0]
    for (const { idempotencyKey, body } of this.#queue) {
      const isAlone = idempotencyKey !== ''
      if (count > 0 && (isAlone || count === this.#batchMax || bytes + body.length > BATCH_BYTES)) break
      count++
      bytes += body.length
      if (isAlone) break
    }
    this.#queueBytes -= bytes
    return this.#queue.splice(0, count)
  }

  #deadlineOf (write: Write): number { return deadlineBehind(write, this.#progress) }

  /** Rejects overdue writes during an attempt. */
  #watch (): void {
    const { env, connector } = this.#session
    const first = this.#batch[0] ?? this.#queue[0]
    const expire = (time: number): void => {
      this.#expire(time)
      this.#watch()
    }
    // A write that is called from now on has a later deadline than this one.
    const deadline = first === undefined ? connector.deadline() : this.#deadlineOf(first)
    this.#timer = env.setTimer(() => {
      const time = Math.max(deadline, env.now())
      // Wait briefly before rejecting a sent write: its answer may be on its way, or unread after a freeze.
      if (first?.isInDoubt !== true) return expire(time)
      const graceMs = connector.settings.failureTimeoutMs / 4
      this.#timer = env.setTimer(() => { expire(time) }, graceMs)
    }, Math.max(0, deadline - env.now()))
  }

  /** Rejects the writes whose deadline is not after `time`. */
  #expire (time: number, cause?: unknown): void {
    const [sent, queued] = [this.#takeDue(this.#batch, time), this.#takeDue(this.#queue, time)]
    if (sent.length + queued.length === 0) return
    for (const { body } of queued) this.#queueBytes -= body.length
    const message = `The write timed out. ${this.#session.connector.waitingFor || 'Try again, or raise timeoutMs'}`
    const error = cause ?? new ReplicatorError(codes.timeout, message)
    for (const write of [...sent, ...queued]) fail(write, error)
  }

  #takeDue (writes: Write[], time: number): Write[] {
    const count = writes.findIndex(write => this.#deadlineOf(write) > time)
    return count === 0 ? [] : writes.splice(0, count === -1 ? writes.length : count)
  }
}

function fail (write: Write, error: unknown): void {
  const { isInDoubt, reject } = write
  mergeWatcher()?.onFailed(error, write)
  reject(withOutcome(error, isInDoubt ? 'unknown' : 'aborted'))
}
