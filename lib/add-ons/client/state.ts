import { AbstractSnapshot } from 'abstract-level'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { equalBytes } from '../../net/equal-bytes.ts'
import type { ArgsOf, CallName, ResultOf } from '../../wire/client-messages.ts'
import type { Connection } from './connection.ts'
import { isOfNode } from './errors.ts'
import type { Session } from './session.ts'

/** So many keys are read ahead for the next run, each only if it took at most so many bytes with its value. */
const [AHEAD_KEYS_MAX, AHEAD_BYTES_MAX] = [16, 4096]

/** What a read needs of a connection. */
export type ReadConnection = Pick<Connection, 'call' | 'nextId' | 'hold' | 'release' | 'isOpen'>

/** A `get` that was sent for a run before that began. */
export interface ReadAhead {
  readonly keys: readonly Uint8Array[]
  /** Null if the call has failed. */
  readonly values: Promise<ResultOf<'get'> | null>
}

/** A read of a state that a node holds under this handle; of the current state, if that is 0. */
export type StateRead<Result> = (connection: ReadConnection, state: number, deadline: number) => Promise<Result>

/** A state of the database that one node holds: that of a snapshot, or of a run of a transaction. */
export interface HeldState {
  read<Result> (read: StateRead<Result>): Promise<Result>
}

/** Reads `held`, or else the current state, on whichever node answers. */
export function readState<Result> (session: Session, held: HeldState | null, read: StateRead<Result>): Promise<Result> {
  if (held !== null) return held.read(read)
  const deadline = session.connector.deadline()
  return session.connector.retry(connection => read(connection, 0, deadline), deadline)
}

/** No other node has the same state, so the loss of a connection is final for a snapshot or an iterator. */
export function throwLost (error: unknown, connection: ReadConnection): never {
  if (connection.isOpen || !isOfNode(error)) throw error
  const message = 'The connection that held this iterator or snapshot was lost: open a new one, after the last key'
  throw new ReplicatorError(codes.snapshotLost, message, { cause: error })
}

export class RemoteSnapshot extends AbstractSnapshot implements HeldState {
  readonly #session: Session
  readonly #opened: Promise<{ connection: ReadConnection, handle: number }>

  constructor (session: Session, options: object) {
    // @ts-expect-error The types of abstract-level lack this constructor.
    super(options)
    this.#session = session
    this.#opened = session.opens(readState(session, null, async (connection, _, deadline) => {
      const handle = connection.nextId()
      await connection.call('snapshot', { handle }, deadline)
      connection.hold(handle)
      return { connection, handle }
    }))
  }

  async read<Result> (read: StateRead<Result>): Promise<Result> {
    const { connection, handle } = await this.#opened
    const deadline = this.#session.connector.deadline()
    return await read(connection, handle, deadline).catch(error => throwLost(error, connection))
  }

  async _close (): Promise<void> {
    // The reads of a snapshot that did not open have got its error.
    this.#opened.then(({ connection, handle }) => { connection.release(handle) }, () => {})
  }
}

/**
 * The state of one run of a transaction. It stands where a node's transaction has the snapshot of its store. The calls
 * of its reads pass through it, so that a `get` of keys that were read ahead needs no round trip.
 */
export class RunState implements HeldState, ReadConnection {
  /** The error of a read that the node, and not the function, is to blame for. Such a run does not count. */
  failure: unknown = null
  /** The first small keys that this run has got. A further run is likely to get them, too. */
  readonly keys: Uint8Array[] = []
  readonly #ahead: ReadAhead | null
  /** The indexes of the keys of `#ahead` that the function has asked for. */
  readonly #taken: number[] = []
  readonly #connection: Connection
  readonly #handle: number
  readonly #deadline: number

  constructor (connection: Connection, handle: number, deadline: number, ahead: ReadAhead | null) {
    this.#ahead = ahead
    this.#connection = connection
    this.#handle = handle
    this.#deadline = deadline
  }

  get isOpen (): boolean { return this.#connection.isOpen }
  nextId (): number { return this.#connection.nextId() }
  hold (handle: number): void { this.#connection.hold(handle) }
  release (handle: number): void { this.#connection.release(handle) }

  call<Name extends CallName> (name: Name, args: ArgsOf<Name>, deadline: number): Promise<ResultOf<Name>> {
    if (name !== 'get') return this.#connection.call(name, args, deadline)
    return this.#get(args as ArgsOf<'get'>, deadline) as Promise<ResultOf<Name>>
  }

  async read<Result> (read: StateRead<Result>): Promise<Result> {
    try {
      return await read(this, this.#handle, this.#deadline)
    } catch (error) {
      if (isOfNode(error) || (error as ReplicatorError).code === codes.snapshotLost) this.failure ??= error
      throw error
    }
  }

  /** The node holds the state until the run ends. */
  ref (): void {}
  unref (): void {}

  async #get (args: ArgsOf<'get'>, deadline: number): Promise<ResultOf<'get'>> {
    const { keys } = args
    const indexes = this.#take(keys)
    const ahead = indexes && await this.#ahead?.values
    const values = ahead ? indexes.map(i => ahead[i]) : await this.#connection.call('get', args, deadline)
    if (this.keys.length + keys.length > AHEAD_KEYS_MAX) return values
    keys.forEach((key, i) => { if (key.length + (values[i]?.length ?? 0) <= AHEAD_BYTES_MAX) this.keys.push(key) })
    return values
  }

  /** Null unless all keys were read ahead. Each value is given once, so a function that polls still lets timers run. */
  #take (keys: readonly Uint8Array[]): number[] | null {
    const ahead = this.#ahead?.keys
    // A `get` of no keys keeps the node's handle alive.
    if (ahead === undefined || keys.length === 0 || keys.length > ahead.length) return null
    const indexes = keys.map(key => ahead.findIndex((other, i) => !this.#taken.includes(i) && equalBytes(other, key)))
    if (indexes.includes(-1)) return null
    this.#taken.push(...indexes)
    return indexes
  }
}
