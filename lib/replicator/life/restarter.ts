import type { ReplicatorError } from '../../base/errors.ts'
import type { Conditions } from '../../base/wait.ts'
import type { Network } from '../../net/network.ts'
import type { Node } from '../../node/node.ts'
import type { Directory } from '../../store/files.ts'
import type { StoreReopener } from './store-reopener.ts'

/** The part of `Run` that a restarter uses. */
export interface RestartableRun {
  readonly node: Node
  readonly network: Network
  readonly stopping: boolean
  readonly changed: Conditions
  lock (): Promise<void>
  replaceNetwork (): Promise<boolean>
  replaceNode (prepared?: Promise<void>): void
}

/** Replaces a failed node within a run: after a shortage, a page's lost lock or damaged log, or under autopilot. */
export interface Restarter {
  /**
   * Closes and reopens the storage under the open database, which has only one such object. Null if the store cannot be
   * reopened.
   */
  readonly reopener: StoreReopener | null
  /** In a browser, the lock that replaces the node's directory. */
  readonly directory?: Directory
  /** Opens the storage. Resolves with false if it stays closed for now: then `prepare()` rejects with the reason. */
  openStore (open: () => Promise<void>): Promise<boolean>
  /** Each node awaits this before starting, and fails if it rejects. */
  prepare (): Promise<void> | undefined
  /** Begins replacing the failed node, and returns the error for its callers. Null if no restart can help. */
  restart (run: RestartableRun, error: ReplicatorError): ReplicatorError | null
  /** Holds a call while the node is being replaced. */
  hold (run: RestartableRun, isWrite: boolean): Promise<void> | undefined
  /** Describes why the restarter keeps `node` waiting; empty if there is nothing to add to `node.waitingFor`. */
  waitingFor (node: Node): string
  /** Called when the run ends. Never rejects. */
  release (): Promise<void>
}
