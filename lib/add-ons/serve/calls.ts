import type { AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { transactedKeysOf } from '../../database/transacted-keys.ts'
import { hiddenRange } from '../../replicator/kernel/hidden.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import type { ArgsOf, CallName, ResultOf, Verdict } from '../../wire/client-messages.ts'
import { Conversation } from './conversation.ts'
import { Cursor, PIECE_BYTES } from './cursor.ts'
import { Feed } from './feed.ts'
import type { Handle } from './handles.ts'
import { Handles } from './handles.ts'
import type { Host } from './host.ts'
import { asBytes } from './host.ts'
import { PIECE_RESERVATION, readInSteps, reservationFor, STEP_KEYS, VALUE_BYTES } from './read-budget.ts'
import type { Rights } from './rights.ts'
import { Writes } from './writes.ts'

/** Reserves bytes of the read budget, once, until the call is answered. Null if the call need not wait for them. */
type Reserve = (bytes: number) => Promise<void> | null

export type Methods = { [Name in CallName]: (args: ArgsOf<Name>, reserve: Reserve) => Promise<ResultOf<Name>> }

/** What the database and a transaction have in common. */
type Reader = Pick<Transaction, 'get' | 'getMany' | 'hasMany' | 'iterator'>

const LOCKS = hiddenRange('locks')
const EMPTY = new Uint8Array(0)

class HeldSnapshot implements Handle {
  readonly opened: Promise<AbstractSnapshot>

  constructor (opened: Promise<AbstractSnapshot>) {
    this.opened = opened
  }

  /** An error of the opening has gone to the client. */
  close (): Promise<void> { return this.opened.then(snapshot => snapshot.close(), () => {}) }
}

/** Answers the calls of one connection. `spec/client.md` describes each. */
export class Calls implements Methods {
  readonly handles: Handles
  readonly #host: Host
  readonly #db: AnyLevel
  readonly #rights: Rights
  readonly #writes: Writes
  readonly #controller = new AbortController()

  constructor (host: Host, rights: Rights, clientId: string) {
    const { kernel } = this.#host = host
    this.handles = new Handles(() => kernel.env.now(), error => { kernel.emitError(error) })
    this.#db = kernel.db
    this.#rights = rights
    this.#writes = new Writes(host, rights, clientId, this.#controller.signal)
  }

  /** The connection has closed. */
  stop (): void {
    this.#controller.abort()
    this.handles.end()
  }

  get (args: ArgsOf<'get'>, reserve: Reserve): Promise<ResultOf<'get'>> { return this.#values(args, reserve) }

  getEach ({ keys }: ArgsOf<'getEach'>, reserve: Reserve): Promise<ResultOf<'getEach'>> {
    const stored = keys.map(key => this.#rights.key(key))
    return this.#read(0, reserve, reservationFor(keys), async (reader, options) => keys.length === 1
      ? [await reader.get<unknown, Uint8Array>(stored[0], options)]
      : await readInSteps(stored, some => reader.getMany(some, options)))
  }

  async has (args: ArgsOf<'has'>, reserve: Reserve): Promise<ResultOf<'has'>> {
    // Not every store has `hasMany()`.
    if (!this.#db.supports.has) return (await this.#values(args, reserve, () => EMPTY)).map(kept => kept === EMPTY)
    const stored = args.keys.map(key => this.#rights.key(key))
    return await this.#read(args.state, reserve, VALUE_BYTES, (reader, options) => reader.hasMany(stored, options))
  }

  async timeLeft ({ key }: ArgsOf<'timeLeft'>): Promise<ResultOf<'timeLeft'>> {
    if (this.#host.kernel.settings.reads === 'local') await this.sync()
    return await this.#host.replicator.timeLeft(this.#rights.key(key), { keyEncoding: 'view' }) ?? undefined
  }

  async deadlines ({ state, keys }: ArgsOf<'deadlines'>): Promise<ResultOf<'deadlines'>> {
    const stored = keys.map(key => this.#rights.key(key))
    const view = Transaction.viewOf(await this.handles.get(state, Conversation).transaction())
    return (await transactedKeysOf(this.#db).ttls(view, stored)).map(ttl => ttl?.deadline)
  }

  async lastLock ({ state, range }: ArgsOf<'lastLock'>): Promise<ResultOf<'lastLock'>> {
    const stored = this.#rights.lockRange(range)
    const tx = await this.handles.get(state, Conversation).transaction()
    const last = await this.#host.kernel.hidden.lastIn(tx, stored, LOCKS)
    return last && this.#rights.toClient(last)
  }

  async sync (): Promise<null> {
    await this.#host.replicator.sync()
    return null
  }

  async snapshot ({ handle }: ArgsOf<'snapshot'>): Promise<null> {
    const open = async (): Promise<AbstractSnapshot> => {
      await this.sync()
      return this.#db.snapshot()
    }
    await this.#orClose(handle, this.handles.add(handle, () => new HeldSnapshot(open())).opened)
    return null
  }

  iterate (args: ArgsOf<'iterate'>, reserve: Reserve): Promise<ResultOf<'iterate'>> {
    const { handle, state, range, reverse, values, size } = args
    const [gte, lt] = this.#rights.range(range)
    return this.#read(state, reserve, PIECE_RESERVATION, (reader, options) => {
      const all = { ...options, gte, lt, reverse, values, highWaterMarkBytes: PIECE_BYTES }
      const cursor = this.handles.add(handle, () => new Cursor(reader.iterator(all), this.#rights, values))
      return this.#orClose(handle, cursor.next(size))
    })
  }

  async next ({ handle, target, size }: ArgsOf<'next'>, reserve: Reserve): Promise<ResultOf<'next'>> {
    await reserve(PIECE_RESERVATION)
    return await this.handles.get(handle, Cursor).next(size, target)
  }

  async follow (args: ArgsOf<'follow'>): Promise<null> {
    this.handles.add(args.handle, () => new Feed(this.#host, this.#rights, args))
    return null
  }

  async pull ({ handle }: ArgsOf<'pull'>, reserve: Reserve): Promise<ResultOf<'pull'>> {
    const feed = this.handles.get(handle, Feed)
    await this.#orClose(handle, feed.wait())
    await reserve(PIECE_RESERVATION)
    return await feed.take()
  }

  async close ({ handle }: ArgsOf<'close'>): Promise<null> {
    this.handles.close(handle)
    return null
  }

  write (args: ArgsOf<'write'>): Promise<ResultOf<'write'>> { return this.#writes.write(args) }
  increment (args: ArgsOf<'increment'>): Promise<ResultOf<'increment'>> { return this.#writes.increment(args) }
  renew (args: ArgsOf<'renew'>): Promise<ResultOf<'renew'>> { return this.#writes.renew(args) }
  settle (args: ArgsOf<'settle'>): Promise<ResultOf<'settle'>> { return this.#writes.settle(args) }

  /** The handle stays after an error, so that the calls that the client has sent behind this one get it, too. */
  begin ({ handle, timeoutMs, idempotencyKey }: ArgsOf<'begin'>): Promise<Verdict> {
    const key = this.#rights.idempotencyKey(idempotencyKey)
    const open = (): Conversation => new Conversation(this.#host, this.#writes, timeoutMs, key, this.#rights.isReadOnly)
    return this.handles.add(handle, open).verdict()
  }

  async end (args: ArgsOf<'end'>): Promise<Verdict> {
    const verdict = await this.#orClose(args.handle, this.handles.get(args.handle, Conversation).end(args))
    if (verdict.is !== 'again') this.handles.close(args.handle)
    return verdict
  }

  async #values (
    { state, keys }: ArgsOf<'get'>, reserve: Reserve, keep?: (value: Uint8Array) => Uint8Array
  ): Promise<ResultOf<'get'>> {
    const stored = keys.map(key => this.#rights.key(key))
    const hasSteps = keys.length > STEP_KEYS
    const needsSnapshot = hasSteps && state === 0 && this.#db.supports.explicitSnapshots
    if (needsSnapshot) await this.sync()
    return await this.#read(state, reserve, reservationFor(keys), async (reader, options) => {
      if (needsSnapshot) {
        const snapshot = this.#db.snapshot()
        return await readInSteps(stored, some => reader.getMany(some, { ...options, snapshot }), keep)
          .finally(() => snapshot.close())
      }
      if (!hasSteps || state !== 0) return await readInSteps(stored, some => reader.getMany(some, options), keep)
      // Without snapshots, only a single call of the store reads one state.
      const all = await reader.getMany<Uint8Array, Uint8Array>(stored, options)
      return await readInSteps(stored, async some => all.splice(0, some.length), keep)
    })
  }

  /** Reads in a snapshot, in a transaction, or in the current state. It waits for that before it reserves `bytes`. */
  async #read<Result> (
    state: number, reserve: Reserve, bytes: number, read: (reader: Reader, options: object) => Promise<Result>
  ): Promise<Result> {
    let [reader, options]: [Reader, object] = [this.#db as Reader, asBytes]
    if (state === 0) {
      if (this.#host.kernel.settings.reads === 'local') await this.sync()
    } else {
      const held = this.handles.get(state, HeldSnapshot, Conversation)
      if (held instanceof Conversation) reader = await held.transaction()
      else options = { ...asBytes, snapshot: await held.opened }
    }
    const admitted = reserve(bytes)
    if (admitted !== null) await admitted
    return await read(reader, options)
  }

  async #orClose<Result> (handle: number, work: Promise<Result>): Promise<Result> {
    try {
      return await work
    } catch (error) {
      this.handles.close(handle)
      throw error
    }
  }
}
