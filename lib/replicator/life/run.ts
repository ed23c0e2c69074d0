import type { Context } from '../../base/context.ts'
import type { Environment } from '../../base/env.ts'
import type { CloseReason } from '../../base/errors.ts'
import { closedError, codes, ReplicatorError, secondsOf } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import type { ServedNetwork } from '../internals.ts'
import type { NodeLifecycle } from '../../node/node-events.ts'
import type { Node } from '../../node/node.ts'
import type { ReplicatorStatus } from '../stats.ts'
import type { Directory } from '../../store/files.ts'
import type { LifecycleState, LifecycleEvent } from './lifecycle-state.ts'
import { isStopping, nextState, refusalIn } from './lifecycle-state.ts'
import type { Ports } from './ports.ts'
import type { RestartableRun, Restarter } from './restarter.ts'
import { Tasks } from './tasks.ts'

/** The parts of a replicator that outlive a run. */
export interface RunHost {
  readonly env: Environment
  /** The async context for the run's work, whoever opens or closes the database. */
  readonly context: Context
  readonly drainTimeoutMs: number
  readonly directory: Directory | null
  readonly ports: Ports
  /** Called at the start of each graceful shutdown. */
  readonly hooks: ReadonlySet<{ readonly fn: () => unknown }>
  readonly restarter: Restarter | null
  makeNetwork (): ServedNetwork
  makeNode (life: NodeLifecycle, network: ServedNetwork): Node
  /** Called when the run's state changes. Must call `changed.check()`. */
  onChange (): void
  onStopped (): void
  onError (error: Error): void
}

/**
 * Owns the resources of one opening of the database: directory lock, network, ports, node and tasks. `nextState()`
 * decides the transitions, and this class does each state's work.
 */
export class Run implements NodeLifecycle, RestartableRun {
  /** A restart replaces `network` and `node`. */
  network: ServedNetwork
  node: Node
  readonly tasks: Tasks
  /** Lets callers wait for a condition, which is rechecked whenever `life` or `status` changes. */
  readonly changed: Conditions
  readonly #host: RunHost
  #life: LifecycleState = { is: 'waiting' }
  #hasRestarted = false
  #locking: Promise<unknown> = Promise.resolve()

  constructor (network: ServedNetwork, host: RunHost) {
    this.#host = host
    this.tasks = new Tasks(host.env)
    this.changed = new Conditions(host.env)
    this.network = network
    this.node = host.makeNode(this, network)
  }

  get life (): LifecycleState { return this.#life }

  get stopping (): boolean { return isStopping(this.#life) }

  get refusal (): CloseReason | null { return refusalIn(this.#life) }

  /** Why the database could not be opened, or the node has stopped by itself. */
  get failure (): Error | null {
    return this.#life.is === 'unopened' ? this.#life.error : this.node.isRestarting ? null : this.node.failure
  }

  get status (): ReplicatorStatus {
    if (this.#life.is === 'stopped') return 'closed'
    if (this.failure !== null) return 'failed'
    if (this.node.isAnnouncedReady && !this.node.isRestarting) return 'ready'
    return this.node.started || this.#hasRestarted ? 'notready' : 'opening'
  }

  /** Whether a shutdown has tasks or hooks to wait for. */
  get hasWork (): boolean {
    return this.#host.hooks.size + this.tasks.count(false) + this.tasks.count(true) > 0
  }

  send (event: LifecycleEvent): void {
    const before = this.#life
    const life = this.#life = nextState(before, event)
    this.#host.onChange()
    if (life.is !== before.is) this.#host.context(() => { this.#enter(life, before) })
  }

  restart (error: ReplicatorError): ReplicatorError | null {
    const passing = this.#life.is === 'running' ? this.#host.restarter?.restart(this, error) ?? null : null
    this.#hasRestarted ||= passing !== null
    return passing
  }

  /** During a restart: closes the network, and listens on a new one. Resolves with false if the run has stopped. */
  async replaceNetwork (): Promise<boolean> {
    await this.#host.ports.unbind()
    await this.network.close()
    if (this.stopping) return false
    this.network = this.#host.makeNetwork()
    this.#bind()
    this.#host.onChange()
    return true
  }

  /** Ends a restart by starting a new node on `network`, which must not have been started yet. */
  replaceNode (prepared?: Promise<void>): void {
    if (this.stopping) return
    this.node = this.#host.makeNode(this, this.network)
    this.node.run(prepared)
    this.#host.onChange()
  }

  /** Locks and inspects the directory before the storage opens. Rejects if another node of this process holds it. */
  async lock (): Promise<void> {
    if (this.stopping) return
    await this.#host.context(() => {
      const { directory } = this.#host
      const locking = directory?.take().then(() => directory.guard?.inspect(false))
      this.#locking = Promise.allSettled([locking])
      return locking
    })
  }

  /** Releases the ports and the directory. */
  async release (): Promise<void> {
    if (this.#host.restarter !== null) await this.#host.restarter.release()
    await this.#host.ports.unbind()
    // A restart may have left a network without a node.
    if (this.#hasRestarted) await this.network.close()
    await this.#locking
    await this.#host.directory?.release()
  }

  /** Begins or joins a graceful shutdown. Resolves when drained, or returns null if there is nothing to wait for. */
  drain (reason: CloseReason): Promise<unknown> | null {
    this.tasks.detachCaller(closedError(reason))
    this.send({ type: 'drain', reason })
    return this.drained
  }

  /** Resolves when the shutdown has finished draining and flushing; null if it is doing neither. */
  get drained (): Promise<unknown> | null {
    const isDrained = (): boolean => this.#life.is !== 'draining' && this.#life.is !== 'flushing'
    return isDrained() ? null : this.changed.until(isDrained)
  }

  /** Drains and stops the node, and releases the run's resources. */
  async stop (reason: CloseReason): Promise<void> {
    const draining = this.drain(reason)
    if (draining !== null) await draining
    this.send({ type: 'stop', reason })
    await this.changed.until(() => this.#life.is === 'stopped')
  }

  #bind (): void {
    const { ports, env } = this.#host
    ports.bind(this.network, error => { this.#host.onError(error) }, env)
  }

  #enter (life: LifecycleState, before: LifecycleState): void {
    switch (life.is) {
      case 'running':
        if (before.is === 'drained') break
        this.#bind()
        this.node.run(this.#host.restarter?.prepare())
        break
      case 'draining':
        this.#work(life.is, this.#finishWriters(life.reason))
        break
      case 'flushing':
        this.#work(life.is, this.tasks.count(true) === 0 ? null : this.#finishReaders(life.reason))
        break
      case 'stopping':
        // A node that never ran skipped the drain, so run its hooks now.
        this.#work(life.is, this.#stop(before.is === 'drained' ? null : this.#finishWriters(life.reason)))
        break
      case 'stopped':
        this.#host.onStopped()
    }
  }

  /** Sends the 'done' event for `state` when `work` settles, even on failure; immediately if `work` is null. */
  #work (state: 'draining' | 'flushing' | 'stopping', work: Promise<void> | null): void {
    const done = (): void => { this.send({ type: 'done', state }) }
    if (work === null) done()
    else void work.catch((error: Error) => { this.#host.onError(error) }).then(done)
  }

  #finishWriters (reason: CloseReason): Promise<void> | null {
    for (const { fn } of [...this.#host.hooks]) {
      this.tasks.run(() => fn(), false).catch((error: Error) => { this.#host.onError(error) })
    }
    return this.tasks.count(false) === 0 ? null : this.#finish(false, reason)
  }

  async #finishReaders (reason: CloseReason): Promise<void> {
    await this.node.settle()
    await this.#finish(true, this.refusal ?? reason)
  }

  async #finish (readOnly: boolean, reason: CloseReason): Promise<void> {
    const { drainTimeoutMs } = this.#host
    if (await this.tasks.finish(readOnly, closedError(reason), drainTimeoutMs)) return
    throw new ReplicatorError(
      codes.timeout,
      `The shutdown goes on without ${this.tasks.count(readOnly)} of its tasks and hooks, which still run after ` +
        `${secondsOf(drainTimeoutMs)}: end them when their signal aborts, or raise drainTimeoutMs`
    )
  }

  async #stop (hooks: Promise<void> | null): Promise<void> {
    for (const step of await Promise.allSettled([hooks, this.node.stop()])) {
      if (step.status === 'rejected') this.#host.onError(step.reason as Error)
    }
    await this.release()
  }
}
