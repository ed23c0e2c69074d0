import type { AnyLevel } from '../../base/any-level.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { onAbort } from '../../base/wait.ts'
import { fixedLimits, WRITE_BYTES_LIMIT } from '../../config/limits.ts'
import { Backlog } from '../../replicator/transactions/backlog.ts'
import type { HealthCheck, TransactionOptions } from '../../replicator/transactions/call.ts'
import { Call, RENEWAL } from '../../replicator/transactions/call.ts'
import { nameConflict } from '../../replicator/transactions/conflict-key.ts'
import type { CallResult } from '../../replicator/transactions/run.ts'
import { OutageTimer } from '../../replicator/transactions/outage-timer.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { ChainHost } from './chain.ts'
import { Chain } from './chain.ts'
import type { Connection } from './connection.ts'
import { clientClosedError, withOutcome } from './errors.ts'
import { ClientCall, ClientLane, DEADLINE_SHARE_MAX } from './lanes.ts'
import type { Pipeline } from './pipeline.ts'
import { Prefetcher } from './prefetcher.ts'
import type { Session } from './session.ts'
import { SLOTS_TAKEN } from './slots.ts'

/** Where calls wait for other calls: the backlog, and the lane that owns each contended key. */
interface Queues {
  readonly backlog: Backlog
  readonly owners: Map<number, ClientLane>
}

/**
 * Runs the functions of transactions in this process. Each call begins in a lane of its own, and a lane runs one chain
 * after the other until it is empty. See `spec/client.md`, "Transactions".
 */
export class RemoteTransactions implements ChainHost {
  readonly session: Session
  readonly prefetcher = new Prefetcher()
  readonly runHost: ChainHost['runHost']
  readonly verdicts: OutageTimer
  readonly begins: OutageTimer
  readonly #pipeline: Pipeline
  /** Separate, because the application's functions may be waiting for the adapters' calls. */
  readonly #queues: Readonly<Record<'application' | 'adapters', Queues>>

  constructor (db: AnyLevel, session: Session, pipeline: Pipeline) {
    this.session = session
    this.verdicts = new OutageTimer(session.env)
    this.begins = new OutageTimer(session.env)
    this.#pipeline = pipeline
    const queues = (): Queues =>
      ({ backlog: new Backlog(session.env, fixedLimits.backlog.value, pipeline), owners: new Map() })
    this.#queues = { application: queues(), adapters: queues() }
    // `hasKey` is always false, because the node checks idempotency keys before requesting an attempt.
    this.runHost = { db, env: session.env, writeBytesMax: WRITE_BYTES_LIMIT, part: null, hasKey: () => false }
  }

  async run (fn: (tx: Transaction) => unknown, options: TransactionOptions): Promise<unknown> {
    const { env, connector, closing } = this.session
    const call: Call = new Call(env, fn, options, connector.settings.timeoutMs, () => this.#waitingFor(call))
    const unlisten = onAbort(closing, () => { call.end(clientClosedError('aborted')) })
    try {
      const isRenewal = (options as { [RENEWAL]?: boolean } | null)?.[RENEWAL] === true
      const earlier = isRenewal ? null : this.#pipeline.settled()
      const ending = await this.#queuesOf(call).backlog.run(call, async () => {
        if (earlier !== null) await call.waitInBacklog(this.#pipeline, earlier)
        return await new Promise<CallResult>(resolve => { this.start(new ClientCall(call, resolve, isRenewal)) })
      })
      if ('value' in ending) return ending.value
      const error = call.isOver && call.hasConflicted ? await this.#explain(call, ending.error) : ending.error
      throw nameConflict(error, this.runHost.db, this.session.knowsChangedKeys ? call.conflict?.key : undefined)
    } finally {
      unlisten()
      call.close()
    }
  }

  start (caller: ClientCall): void {
    const lane = new ClientLane(this.#queuesOf(caller.call).owners)
    lane.unshift([caller])
    this.serve(lane)
  }

  serve (lane: ClientLane): void {
    const callers = lane.take(this.session.env.now())
    if (callers.length > 0) void this.#runChain(lane, callers)
  }

  healthCheck (connection: Connection): HealthCheck {
    const { views } = connection
    return call =>
      connection.isOpen && connection.views === views && !this.verdicts.covers(call) && !this.begins.covers(call)
  }

  #queuesOf (call: Call): Queues { return this.#queues[call.isOfAdapter ? 'adapters' : 'application'] }

  /** Hints at a possible deadlock, which cannot be detected: all slot holders may await a call that needs a slot. */
  #waitingFor (call: Call): string {
    const { connector, tickets } = this.session
    const lacksSlots = !call.hasConflicted && tickets.slots.wasFullSince(call.calledAt)
    return connector.waitingFor || (lacksSlots ? SLOTS_TAKEN : '')
  }

  /**
   * Decides whether a timed-out call that has conflicted reports a conflict or a timeout. A long queue on the node
   * looks like an outage until the node answers at the deadline, and the node knows only its own conflicts.
   */
  async #explain (call: Call, error: unknown): Promise<unknown> {
    const { code, outcome } = (error ?? {}) as Partial<ReplicatorError>
    if (code !== codes.timeout || outcome !== 'aborted') return error
    await this.verdicts.awaitAnswer(call, call.deadline + DEADLINE_SHARE_MAX * call.timeoutMs)
    const late = call.timeoutError()
    return late.code === codes.conflict ? late : error
  }

  #connect (callers: readonly ClientCall[]): Promise<Connection> {
    const { deadline, signal } = (callers[0] as ClientCall).call
    const connecting = this.session.connector.connected(deadline, signal)
    for (const { call } of callers) call.meter?.onWait(connecting)
    return connecting
  }

  /** Waits for a slot and a connection until the first call's deadline. */
  async #runChain (lane: ClientLane, callers: ClientCall[]): Promise<void> {
    const { connector, tickets } = this.session
    const first = callers[0] as ClientCall
    const { call } = first
    let slot: number | undefined
    try {
      slot = await tickets.slots.take(call.deadline, () => call.signal, call.isOfAdapter)
      const connection = connector.open ?? await this.#connect(callers)
      await new Chain(this, lane, callers, connection, slot).run()
    } catch (error) {
      first.end({ error: withOutcome(error, 'aborted') })
      lane.unshift(callers.slice(1))
      this.serve(lane)
    } finally {
      if (slot !== undefined) tickets.slots.free(slot)
    }
  }
}
