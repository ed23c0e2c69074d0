import type { AnyLevel } from '../base/any-level.ts'
import type { Context } from '../base/context.ts'
import type { Environment } from '../base/env.ts'
import type { ReplicatorError } from '../base/errors.ts'
import { hostAndPort } from '../base/host-and-port.ts'
import { quoted } from '../base/quoted.ts'
import type { MemberId } from '../core/model/entry.ts'
import type { View } from '../core/model/view.ts'
import type { NodeEvents } from '../node/node-events.ts'
import type { Node } from '../node/node.ts'
import type { Trace } from '../node/trace.ts'
import type { Autopilot } from './autopilot/autopilot.ts'
import type { ReplicatorEvents } from './events.ts'
import { viewInfo } from './events.ts'
import type { Lifecycle } from './life/lifecycle.ts'
import type { Notices } from './notices.ts'

/** The user's program, which listens to the events of the replicator. */
export interface Program {
  emit<E extends keyof ReplicatorEvents> (event: E, ...args: ReplicatorEvents[E]): void
  listenerCount (event: keyof ReplicatorEvents): number
}

export interface ReporterHost {
  readonly db: AnyLevel
  /** The option `name`. */
  readonly name: string
  readonly env: Environment
  /** The async context in which listeners run. */
  readonly context: Context
  readonly notices: Notices
  readonly trace: Trace
  readonly lifecycle: Lifecycle
  node (): Node
  autopilot (): Autopilot | null
}

/** Passes the events of each node on: to the program's listeners, the log, the life cycle and autopilot. */
export class Reporter {
  /** The last error since the node was last ready. */
  lastError: Error | null = null
  readonly #program: Program
  readonly #host: ReporterHost
  /** The new members that `#warnOfDisplacedMembers()` has yet to check for using an absent member's address. */
  #newMembers: MemberId[] = []

  constructor (program: Program, host: ReporterHost) {
    this.#program = program
    this.#host = host
  }

  /** The callbacks for one new node. */
  nodeEvents (): NodeEvents {
    const { lifecycle, notices, trace } = this.#host
    let lastView: View | null = null
    return {
      onReady: () => {
        this.#warnOfIgnoredName()
        this.#host.autopilot()?.remember(lifecycle.run.node)
        this.lastError = null
        notices.resetErrors()
        lifecycle.onChange()
        this.emit('ready')
      },
      onNotReady: () => {
        lifecycle.onChange()
        this.emit('notready')
      },
      onTransferRestart: warning => { notices.log(warning, 'warn', { event: 'transfer-restart' }) },
      onProgress: text => { notices.log(`Not ready yet: ${text}`, 'info', { event: 'progress' }) },
      onSlowStart: () => { lifecycle.onSlowStart() },
      onAutopilot: effect => { this.#host.autopilot()?.onEffect(lifecycle.run.node, effect) },
      onView: (view) => {
        this.#host.autopilot()?.remember(lifecycle.run.node)
        // A node may report a view twice: when it hears of it, and when it installs it.
        if (view.cluster === lastView?.cluster && view.epoch <= lastView.epoch) return
        const before = (lastView ?? view).members
        lastView = view
        this.#newMembers = view.members.filter(id => !before.includes(id) || this.#newMembers.includes(id))
        this.#warnOfDisplacedMembers()
        this.emit('view', viewInfo(view))
      },
      onApplied: () => { if (this.#program.listenerCount('change') > 0) this.emit('change') },
      hasChangeListeners: () => this.#program.listenerCount('change') > 0,
      setAsides: () => this.#host.autopilot()?.setAsides ?? [],
      onSync: (progress) => { this.emit('sync', { ...progress }) },
      ...this.connectionEvents,
      onError: (error) => {
        trace.error(error)
        // After a failure, `lastError` remains its cause.
        if (lifecycle.run.status !== 'failed') this.lastError = error
        this.emitError(error)
      },
      onFailed: (error) => { this.onFailed(error) }
    }
  }

  /** The callbacks for the owner of the connections: the node, or the exchange of an eventual replicator. */
  get connectionEvents (): Pick<NodeEvents, 'onConnect' | 'onDisconnect' | 'onReconnect' | 'onFail'> {
    return {
      onConnect: ({ host, port }) => {
        this.#host.notices.onConnected(hostAndPort({ host, port }))
        this.#warnOfDisplacedMembers()
        this.emit('connect', host, port)
      },
      onDisconnect: ({ host, port }) => { this.emit('disconnect', host, port) },
      onReconnect: ({ host, port }) => { this.emit('reconnect', host, port) },
      onFail: ({ host, port }) => { this.emit('fail', host, port) }
    }
  }

  /** The node has failed, or the database could not be opened. */
  onFailed (error: ReplicatorError): void {
    const { db, lifecycle, trace } = this.#host
    // The errors of a node carry its trace already.
    if (error.trace === undefined) trace.fail(error)
    this.lastError = error
    lifecycle.onChange()
    // No event is emitted while closing, because a listener might reopen the database to recover.
    const { life } = lifecycle.run
    if (db.status !== 'closing' && (!('reason' in life) || life.reason === 'leaving')) this.emitError(error)
  }

  /** Emits `error`, or logs it if nothing listens: a peer that is not up yet must not crash the process. */
  emitError (error: Error): void {
    if (this.#program.listenerCount('error') > 0) this.emit('error', error)
    else this.#host.notices.error(error)
  }

  /** Emits an event. A listener's exception is rethrown in a later turn, so that it cannot interrupt the protocol. */
  emit<E extends keyof ReplicatorEvents> (event: E, ...args: ReplicatorEvents[E]): void {
    try {
      this.#host.context(() => { this.#program.emit(event, ...args) })
    } catch (error) {
      this.#host.env.nextTurn(() => { throw error })
    }
  }

  /**
   * Warns if a new member has an absent one's address. A node that restarts empty joins under a new id, and only
   * autopilot removes its old one.
   */
  #warnOfDisplacedMembers (): void {
    for (const id of this.#newMembers.splice(0)) {
      const node = this.#host.node()
      if (this.#host.autopilot() !== null || node.info.isObserver) return
      const displaced = node.displacedBy(id)
      if (displaced === null) this.#newMembers.push(id)
      for (const absent of displaced ?? []) {
        this.#host.notices.warn(
          'A new member has the address of an absent one, which still counts towards the majority. ' +
            `If that one has lost its data or is gone for good, call removePeer('${absent}')`
        )
      }
    }
  }

  #warnOfIgnoredName (): void {
    const { name: option, notices } = this.#host
    const { name } = this.#host.node().info
    if (name === option || option === '') return
    const joined = name === '' ? 'without one' : `as ${quoted(name)}`
    notices.warn(`The option 'name' has no effect: this node joined ${joined}, and keeps that until it leaves`)
  }
}
