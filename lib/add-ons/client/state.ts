import { AbstractSnapshot } from 'abstract-level'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Connection } from './connection.ts'
import { isNodeFailure } from './errors.ts'
import type { Session } from './session.ts'

export type ReadConnection = Pick<Connection, 'call' | 'nextId' | 'hold' | 'release' | 'isOpen'> &
  Partial<Pick<Connection, 'admission'>>

/** Reads from the snapshot or transaction with the handle `state`, or the current data if that is 0. */
export type StateRead<Result> = (connection: ReadConnection, state: number, deadline: number) => Promise<Result>

/** A snapshot or transaction attempt that one node holds open. */
export interface HeldState {
  read<Result> (read: StateRead<Result>): Promise<Result>
}

/** Reads `held` on its own node. If it is null, reads the current data, and fails over to other nodes. */
export function readState<Result> (session: Session, held: HeldState | null, read: StateRead<Result>): Promise<Result> {
  if (held !== null) return held.read(read)
  const deadline = session.connector.deadline()
  return session.connector.retry(connection => read(connection, 0, deadline), deadline)
}

/** Losing the connection is final for a snapshot or iterator, because no other node has that snapshot. */
export function throwLost (error: unknown, connection: ReadConnection): never {
  if (connection.isOpen || !isNodeFailure(error)) throw error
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
    this.#opened = session.trackOpening(readState(session, null, async (connection, _, deadline) => {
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
    // If the snapshot failed to open, its reads report the error.
    this.#opened.then(({ connection, handle }) => { connection.release(handle) }, () => {})
  }
}
