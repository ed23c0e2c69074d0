import type { AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { fixedLimits } from '../../config/limits.ts'
import { tooLarge } from '../../database/too-large.ts'
import { transactedKeysOf } from '../../database/transacted-keys.ts'
import { hiddenRange } from '../../replicator/kernel/hidden.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import type { ArgsOf, CallName, ResultOf, Verdict } from '../../wire/client-messages.ts'
import { STEP_KEYS } from '../../wire/client-messages.ts'
import { Conversation } from './conversation.ts'
import { Cursor, PIECE_BYTES } from './cursor.ts'
import { Feed } from './feed.ts'
import type { Handle } from './handles.ts'
import { Handles } from './handles.ts'
import type { Host } from './host.ts'
import { asBytes } from './host.ts'
import type { Rights } from './rights.ts'
import { Writes } from './writes.ts'

export type Methods = { [Name in CallName]: (args: ArgsOf<Name>) => Promise<ResultOf<Name>> }

/** Runs a read whose answer may be large, once the client has room for that answer. */
export type Pace = <Result>(read: () => Promise<Result>) => Promise<Result>

/** What the database and a transaction have in common. */
type Reader = Pick<Transaction, 'get' | 'getMany' | 'hasMany' | 'iterator'>

const LOCKS = hiddenRange('locks')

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
  readonly #pace: Pace
  readonly #writes: Writes
  readonly #controller = new AbortController()

  constructor (host: Host, rights: Rights, clientId: string, leaseMs: number, pace: Pace) {
    const { kernel } = this.#host = host
    this.handles = new Handles(() => kernel.env.now(), error => { kernel.emitError(error) })
    this.#db = kernel.db
    this.#rights = rights
    this.#pace = pace
    this.#writes = new Writes(host, rights, clientId, this.#controller.signal, leaseMs)
  }

  /** The connection has closed. */
  stop (): void {
    this.#controller.abort()
    this.handles.end()
  }

  get ({ state, keys }: ArgsOf<'get'>): Promise<ResultOf<'get'>> {
    const stored = keys.map(key => this.#rights.key(key))
    return this.#read(state, async (reader, options) => {
      if (state === 0 && keys.length === 1) return [await reader.get<unknown, Uint8Array>(stored[0], options)]
      if (keys.length <= STEP_KEYS || !this.#db.supports.explicitSnapshots) {
        return await readValues(reader, stored, options, keys.length)
      }
      if (state !== 0) return await readValues(reader, stored, options, STEP_KEYS)
      await this.sync()
      const snapshot = this.#db.snapshot()
      return await readValues(reader, stored, { ...options, snapshot }, STEP_KEYS).finally(() => snapshot.close())
    })
  }

  has ({ state, keys }: ArgsOf<'has'>): Promise<ResultOf<'has'>> {
    const stored = keys.map(key => this.#rights.key(key))
    // Not every store has `hasMany()`.
    return this.#read(state, async (reader, options) => this.#db.supports.has
      ? await reader.hasMany(stored, options)
      : (await reader.getMany(stored, options)).map(value => value !== undefined))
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

  iterate ({ handle, state, range, reverse, values, size }: ArgsOf<'iterate'>): Promise<ResultOf<'iterate'>> {
    const [gte, lt] = this.#rights.range(range)
    return this.#read(state, (reader, options) => {
      const all = { ...options, gte, lt, reverse, values, highWaterMarkBytes: PIECE_BYTES }
      const cursor = this.handles.add(handle, () => new Cursor(reader.iterator(all), this.#rights, values))
      return this.#orClose(handle, cursor.next(size))
    })
  }

  next ({ handle, target, size }: ArgsOf<'next'>): Promise<ResultOf<'next'>> {
    return this.#pace(() => this.handles.get(handle, Cursor).next(size, target))
  }

  async follow (args: ArgsOf<'follow'>): Promise<null> {
    this.handles.add(args.handle, () => new Feed(this.#host, this.#rights, args))
    return null
  }

  async pull ({ handle }: ArgsOf<'pull'>): Promise<ResultOf<'pull'>> {
    const feed = this.handles.get(handle, Feed)
    await this.#orClose(handle, feed.wait())
    return await this.#pace(() => feed.take())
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

  /** Reads in a snapshot, in a transaction, or in the current state. */
  async #read<Result> (state: number, read: (reader: Reader, options: object) => Promise<Result>): Promise<Result> {
    if (state === 0) {
      if (this.#host.kernel.settings.reads === 'local') await this.sync()
      return await this.#pace(() => read(this.#db as Reader, asBytes))
    }
    const held = this.handles.get(state, HeldSnapshot, Conversation)
    const [reader, options] = held instanceof Conversation
      ? [await held.transaction(), asBytes]
      : [this.#db as Reader, { ...asBytes, snapshot: await held.opened }]
    return await this.#pace(() => read(reader, options))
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

/** Reads `step` keys at a time, and stops as soon as the values are too large for one answer. */
async function readValues (
  reader: Reader, keys: Uint8Array[], options: object, step: number
): Promise<Array<Uint8Array | undefined>> {
  const values: Array<Uint8Array | undefined> = []
  for (let [i, bytes] = [0, 0]; i < keys.length; i += step) {
    for (const value of await reader.getMany<Uint8Array, Uint8Array>(keys.slice(i, i + step), options)) {
      bytes += value?.length ?? 0
      values.push(value)
    }
    if (bytes > fixedLimits.clientBytes.value) throw tooLarge(`Values of ${bytes} bytes are too large for one answer`)
  }
  return values
}
