import type { AnyLevel } from '../../base/any-level.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { nextTurnOf } from '../../base/wait.ts'
import { keyBytesOf, namedIn } from '../../database/decoder.ts'
import type { IncrementOptions } from '../../replicator/transactions/increment.ts'
import { isReserved } from '../../store/keys.ts'
import type { ArgsOf } from '../../wire/client-messages.ts'
import { INCREMENTS_MAX } from '../../wire/client-messages.ts'
import { toHex } from '../../wire/hex.ts'
import type { Parcels } from './parcels.ts'
import type { Session } from './session.ts'

type Counter = Pick<ArgsOf<'increment'>, 'key' | 'isJson' | 'ttlMs'>

interface Gathering {
  readonly amounts: number[]
  readonly sums: Promise<readonly number[] | null>
}

/** Sends the increments of one key and one turn as one call, which the node carries out without asking back. */
export class Increments {
  readonly #db: AnyLevel
  readonly #session: Session
  readonly #parcels: Parcels
  readonly #gatherings = new Map<string, Gathering>()

  constructor (db: AnyLevel, session: Session, parcels: Parcels) {
    this.#db = db
    this.#session = session
    this.#parcels = parcels
  }

  /** Resolves with the sum; with undefined if nothing was written, and the call has to run as a transaction here. */
  async add (given: unknown, by: number, options: IncrementOptions): Promise<number | undefined> {
    const { idempotencyKey, signal, ttlMs, timeoutMs = this.#session.connector.settings.timeoutMs } = options
    const db: AnyLevel = namedIn(options) ?? this.#db
    const encoding = db.valueEncoding(options.valueEncoding)
    const isJson = encoding === db.valueEncoding('json')
    const isKnown = isJson || ['utf8', 'buffer', 'view'].includes(encoding.commonName)
    const isPlain = idempotencyKey === undefined && signal == null && typeof timeoutMs === 'number' && timeoutMs >= 1
    if (!isKnown || !isPlain || isWatched(db)) return undefined
    const key = new Uint8Array(keyBytesOf(db, this.#db, given, options.keyEncoding))
    if (isReserved(key)) return undefined

    const name = [toHex(key), isJson, ttlMs, timeoutMs].join()
    let gathering = this.#gatherings.get(name)
    if (gathering === undefined || gathering.amounts.length === INCREMENTS_MAX) {
      const amounts: number[] = []
      const deadline = this.#session.env.now() + timeoutMs
      gathering = { amounts, sums: this.#send(name, { key, isJson, ttlMs }, amounts, deadline) }
      this.#gatherings.set(name, gathering)
    }
    const index = gathering.amounts.push(by) - 1
    return (await gathering.sums)?.[index]
  }

  async #send (name: string, counter: Counter, amounts: number[], deadline: number): Promise<readonly number[] | null> {
    const { env, connector, tickets } = this.#session
    await nextTurnOf(env)
    if (this.#gatherings.get(name)?.amounts === amounts) this.#gatherings.delete(name)
    const earlier = [this.#parcels.settled(), this.#session.opened()]
    if (earlier.some(wait => wait !== null)) await Promise.all(earlier)
    const slot = await tickets.take(deadline)
    try {
      const { sums } = await tickets.write(slot, deadline, (connection, ticket) => {
        const timeoutMs = connector.timeLeft(deadline)
        return connection.call('increment', { ticket, timeoutMs, ...counter, amounts }, deadline)
      })
      return sums
    } catch (error) {
      // One amount may be to blame. And a transaction here names the key as the caller does.
      if ((error as ReplicatorError).code === codes.notANumber) return null
      throw error
    } finally {
      tickets.free(slot)
    }
  }
}

/** Whether a hook or a listener has to see the writes of `db`. */
function isWatched (db: AnyLevel | null): boolean {
  if (db === null) return false
  const { noop } = db.hooks.prewrite as { noop?: boolean }
  return noop !== true || db.listenerCount('write') > 0 || isWatched((db as { parent?: AnyLevel }).parent ?? null)
}
