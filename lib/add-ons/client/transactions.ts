import type { AnyLevel } from '../../base/any-level.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { onAbort } from '../../base/wait.ts'
import { WRITE_BYTES_LIMIT } from '../../config/limits.ts'
import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import { Call, contendedError } from '../../replicator/transactions/call.ts'
import type { Ending } from '../../replicator/transactions/run.ts'
import { TransactionRun } from '../../replicator/transactions/run.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { RunWrite, Verdict } from '../../wire/client-messages.ts'
import { encodeOperations } from '../../wire/operations.ts'
import { GUESS } from '../handle/handle.ts'
import type { Connection } from './connection.ts'
import { clientClosedError, withOutcome } from './errors.ts'
import type { Guess } from './guessed-state.ts'
import { GuessedState } from './guessed-state.ts'
import type { Pipeline } from './pipeline.ts'
import type { Session } from './session.ts'
import type { ReadAhead } from './state.ts'
import { RunState } from './state.ts'

/** A call of the client, on the connection that it uses now. */
interface Caller {
  readonly call: Call
  readonly slot: number
  readonly connection: Connection
}

/** One conversation: the transaction of one node that stands for a call of the client. */
interface Conversation extends Caller {
  readonly handle: number
  /** The node has ended its transaction, or will without being told. */
  isOver: boolean
  /** For the next run. */
  ahead: ReadAhead | null
}

/** After a conflict, the client reads ahead until so many transactions have committed in their first run. */
const CALM_COMMITS = 16
/** The reads ahead wait on the node, and must leave room for other calls in the window of the connection. */
const READS_AHEAD_MAX = 128

const repeated: Ending = { value: undefined }

/**
 * Runs the functions of transactions here, in a `TransactionRun` as on a node. The node holds the snapshot and the
 * read set, and says when a function has to run again. See `spec/client.md`, "Transactions".
 */
export class RemoteTransactions {
  readonly #session: Session
  readonly #pipeline: Pipeline
  readonly #host: ConstructorParameters<typeof TransactionRun>[1]
  /** The first runs that have committed since one has not. */
  #calmCommits = CALM_COMMITS
  /** Those that are not answered. */
  #readsAhead = 0

  constructor (db: AnyLevel, session: Session, pipeline: Pipeline) {
    this.#session = session
    this.#pipeline = pipeline
    // The node does not ask for a run of a call whose key is in the log.
    this.#host = { db, env: session.env, writeBytesMax: WRITE_BYTES_LIMIT, part: null, hasKey: () => false }
  }

  async run (fn: (tx: Transaction) => unknown, options: TransactionOptions): Promise<unknown> {
    const { env, connector, tickets, closing } = this.#session
    const call = new Call(env, fn, options, connector.settings.timeoutMs, () => connector.waitingFor)
    const unlisten = onAbort(closing, () => { call.end(clientClosedError('aborted')) })
    let slot: number | undefined
    let guess = call.idempotencyKey === '' ? (options as { [GUESS]?: Guess } | null)?.[GUESS] : undefined
    try {
      const earlier = this.#pipeline.settled()
      if (earlier !== null) await call.within(earlier)
      slot = await tickets.take(call.deadline, () => call.signal).catch(error => this.#giveUp(call, error))
      for (;;) {
        call.assertGoing()
        const connection = connector.connection?.isOpen === true
          ? connector.connection
          : await connector.connected(call.deadline, call.signal).catch(error => this.#giveUp(call, error))
        // A node of 0.5.0 lacks `beginOnce`.
        if (call.isOnce && connection.admission.revision === 0) throw contendedError()
        const ending = guess !== undefined && connection.admission.revision > 0
          ? await this.#runGuessed({ call, slot, connection }, guess)
          : await this.#converse({ call, slot, connection, handle: connection.nextId(), isOver: false, ahead: null })
        guess = undefined
        if (ending === null) continue
        if ('error' in ending) throw ending.error
        return ending.value
      }
    } finally {
      if (slot !== undefined) tickets.free(slot)
      unlisten()
      call.close()
    }
  }

  #giveUp (call: Call, error: unknown): never {
    call.assertGoing()
    throw withOutcome(error, 'aborted')
  }

  /** Runs the function without the node, which then verifies the guess and commits. Null: nothing was written. */
  async #runGuessed (caller: Caller, guess: Guess): Promise<Ending | null> {
    const { call, connection } = caller
    const state = new GuessedState(guess)
    const run = new TransactionRun(call, this.#host, { snapshot: state }, null)
    try {
      await run.done
      const { expected } = state
      if (expected === null || !run.writes) return run.discard()
      const is = await this.#write(caller, run, write => {
        const timeoutMs = this.#session.connector.timeLeft(call.deadline)
        return connection.call('writeIf', { timeoutMs, expected, write }, call.deadline)
      })
      return is === 'done' ? await run.settle(run.result).then(() => run.result) : run.discard()
    } catch (error) {
      return await this.#recover(caller, run, error)
    }
  }

  /** Null: nothing was written, and the call goes on with another conversation. */
  async #converse (conversation: Conversation): Promise<Ending | null> {
    const { call, connection, handle } = conversation
    const { idempotencyKey, deadline } = call
    const { connector } = this.#session
    let run: TransactionRun | undefined
    try {
      const timeoutMs = connector.timeLeft(deadline)
      const begin = call.isOnce ? 'beginOnce' : 'begin'
      const begun = connection.call(begin, { handle, timeoutMs, idempotencyKey }, deadline)
      // Without a key, the function need not wait for the answer.
      if (idempotencyKey === '') begun.catch(() => {})
      else if ((await call.within(begun)).is === 'repeated') return repeated
      for (let isFirst = true; ; isFirst = false) {
        const state = new RunState(connection, handle, deadline, conversation.ahead)
        conversation.ahead = null
        run = new TransactionRun(call, this.#host, { snapshot: state }, null)
        await run.done
        await call.within(begun)
        if (state.failure !== null) throw state.failure
        const is = await this.#end(conversation, run, state, isFirst)
        conversation.isOver = is === 'done' || is === 'repeated'
        if (is === 'done') return await run.settle(run.result).then(() => (run as TransactionRun).result)
        run.discard()
        if (is !== 'again') return is === 'repeated' ? repeated : null
        call.conflicts++
      }
    } catch (error) {
      return await this.#recover(conversation, run, error)
    } finally {
      if (!conversation.isOver) connection.release(handle)
    }
  }

  /** Null if the call can go on after this error. */
  async #recover (
    { call, connection }: Caller, run: TransactionRun | undefined, caught: unknown
  ): Promise<Ending | null> {
    const { connector } = this.#session
    const error = (caught as ReplicatorError).outcome === 'unknown' ? caught : withOutcome(caught, 'aborted')
    try {
      if (call.isOver || (error as ReplicatorError).outcome === 'unknown') throw error
      if ((error as ReplicatorError).code !== codes.snapshotLost) connector.moveOn(connection, error, call.deadline)
      return run?.discard() ?? null
    } catch (error) {
      await run?.settle({ error })
      return { error }
    }
  }

  /** Tells the node that the function has ended, and resolves with the verdict. */
  async #end (
    conversation: Conversation, run: TransactionRun, state: RunState, isFirst: boolean
  ): Promise<Verdict['is'] | 'void'> {
    const { call, connection, handle } = conversation
    const hasThrown = 'error' in run.result
    if (!run.writes) {
      const ended = connection.call('end', { handle, hasThrown, write: undefined }, call.deadline)
      // A first run has read a snapshot. A later one may have read writes that are not committed yet.
      if (!isFirst || !connection.admission.hasSnapshots || call.idempotencyKey !== '') {
        return (await call.within(ended).catch(error => { throw withOutcome(error, 'aborted') })).is
      }
      ended.catch(() => {})
      return 'done'
    }
    const is = await this.#write(conversation, run, write => {
      const ended = connection.call('end', { handle, hasThrown, write }, call.deadline)
      // A further run has its turn, and nearly always commits.
      const expectsRun = isFirst && this.#calmCommits < CALM_COMMITS
      if (expectsRun) conversation.ahead = this.#readAhead(conversation, [...state.keys])
      return ended
    })
    if (isFirst && is !== 'void') this.#calmCommits = is === 'again' ? 0 : this.#calmCommits + 1
    return is
  }

  /** Sends the writes of a run with a ticket, and finds out what became of them. */
  async #write (
    { call, slot, connection }: Caller, run: TransactionRun, send: (write: RunWrite) => Promise<Verdict>
  ): Promise<Verdict['is'] | 'void'> {
    const { tickets, leases } = this.#session
    const opening = this.#session.opened()
    if (opening !== null) await call.within(opening)
    const refreshing = tickets.refresh(connection, call.deadline)
    if (refreshing !== null) await call.within(refreshing)
    call.assertGoing()
    const operations = [...run.view.writes.operations]
    const deadlines = operations.flatMap((operation, index) =>
      operation.type === 'put' && operation.deadline !== undefined ? [{ index, age: operation.deadline }] : [])
    const [body, sending] = [encodeOperations(operations), leases.begin()]
    const attempt = await tickets.attempt(connection, slot, call.deadline, ticket => send({ ticket, body, deadlines }))
    if (attempt === 'void') return attempt
    const { is, yielded } = 'answer' in attempt ? attempt.answer : { is: 'done' as const, ...attempt }
    if (is === 'done') leases.onWritten([body], yielded, sending)
    return is
  }

  /** Behind an `end`: gets these keys in the next run, if there is one. Its function then need not wait for them. */
  #readAhead ({ call, connection, handle }: Conversation, keys: readonly Uint8Array[]): ReadAhead | null {
    // A node of 0.5.0 may read in the run that ends.
    if (keys.length === 0 || connection.admission.revision === 0 || this.#readsAhead >= READS_AHEAD_MAX) return null
    this.#readsAhead++
    // If the next run needs a key that could not be read, its own call reports the error.
    const values = connection.call('get', { state: handle, keys }, call.deadline).catch(() => null)
    void values.then(() => { this.#readsAhead-- })
    return { keys, values }
  }
}
