import { codes, ReplicatorError } from '../../base/errors.ts'
import { nextTurnOf } from '../../base/wait.ts'
import { optionLimits } from '../../config/limits.ts'
import { refuseLater } from './errors.ts'
import type { Session } from './session.ts'
import { PLAIN_SLOT } from './tickets.ts'

const [PARCEL_WRITES, PARCEL_BYTES] = [1000, 256 * 1024]
const [QUEUE_MAX, QUEUE_BYTES_MAX] = [optionLimits.queueMax.value, optionLimits.queueBytesMax.value]

interface Write {
  readonly body: Uint8Array
  readonly idempotencyKey: string
  readonly deadline: number
  isAlone: boolean
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** Sends plain writes in the order of their calls. Those that wait travel as one parcel, and one parcel at a time. */
export class Parcels {
  readonly #session: Session
  #queue: Write[] = []
  #bytes = 0
  /** The promise of the newest write, while there are writes. */
  #last: Promise<void> | null = null

  constructor (session: Session) {
    this.#session = session
  }

  write (body: Uint8Array, idempotencyKey: string): Promise<void> {
    const session = this.#session
    const { length } = this.#queue
    if (length >= QUEUE_MAX || (length > 0 && this.#bytes + body.length > QUEUE_BYTES_MAX)) {
      const message = `${length} writes (${this.#bytes} bytes) wait in this client: wait for some of them first`
      return refuseLater(session.env, new ReplicatorError(codes.queueFull, message, { outcome: 'aborted' }))
    }
    if (this.#last === null) void session.track(this.#pump())
    this.#bytes += body.length
    this.#last = new Promise((resolve, reject) => {
      const deadline = session.connector.deadline()
      this.#queue.push({ body, idempotencyKey, deadline, isAlone: idempotencyKey !== '', resolve, reject })
    })
    return this.#last
  }

  /** Null, or resolves when the writes that were called so far have settled. */
  settled (): Promise<unknown> | null {
    return this.#last && Promise.allSettled([this.#last])
  }

  async #pump (): Promise<void> {
    const { env } = this.#session
    // The callers of one turn share a parcel, and so do those whom the last parcel has woken.
    for (await nextTurnOf(env); this.#queue.length > 0; await nextTurnOf(env)) await this.#send(this.#take())
    this.#last = null
  }

  #take (): Write[] {
    const queue = this.#queue
    let [count, bytes] = [0, 0]
    for (const { isAlone, body } of queue) {
      if (count > 0 && (isAlone || count === PARCEL_WRITES || bytes + body.length > PARCEL_BYTES)) break
      count++
      bytes += body.length
      if (isAlone) break
    }
    this.#bytes -= bytes
    return queue.splice(0, count)
  }

  async #send (parcel: Write[]): Promise<void> {
    const session = this.#session
    const { connector, tickets, leases } = session
    const { deadline, idempotencyKey } = parcel[0] as Write
    const bodies = parcel.map(({ body }) => body)
    try {
      const opening = session.opened()
      if (opening !== null) await opening
      const sending = leases.begin()
      const yielded = await tickets.write(PLAIN_SLOT, deadline, (connection, ticket) => {
        const timeoutMs = connector.timeLeft(deadline)
        return connection.call('write', { ticket, timeoutMs, idempotencyKey, bodies }, deadline)
      }, idempotencyKey !== '')
      leases.onWritten(bodies, yielded, sending)
      for (const { resolve } of parcel) resolve()
    } catch (error) {
      this.#fail(parcel, error as ReplicatorError)
    }
  }

  /** A write that was not applied because of another one, or of another's deadline, gets its own chance. */
  #fail (parcel: Write[], error: ReplicatorError): void {
    const now = this.#session.env.now()
    const isTooLarge = error.code === codes.tooLarge && parcel.length > 1
    const isLate = now >= (parcel[0] as Write).deadline
    const again = parcel.filter(({ deadline }) =>
      error.outcome === 'aborted' && (isTooLarge || (isLate && deadline > now)))
    for (const write of parcel.slice(0, parcel.length - again.length)) write.reject(error)
    for (const write of again) {
      write.isAlone ||= isTooLarge
      this.#bytes += write.body.length
    }
    this.#queue = [...again, ...this.#queue]
  }
}
