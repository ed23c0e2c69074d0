import type { ReplicatorError } from '../../base/errors.ts'
import type { Conditions } from '../../base/wait.ts'
import type { Network } from '../../net/network.ts'
import type { Node } from '../../node/node.ts'
import type { Directory } from '../../store/files.ts'
import type { StoreReopener } from './store-reopener.ts'

/** A `Run`, as a restarter needs it. */
export interface RestartableRun {
  readonly node: Node
  readonly network: Network
  readonly stopping: boolean
  readonly changed: Conditions
  lock (): Promise<void>
  replaceNetwork (): Promise<boolean>
  replaceNode (prepared?: Promise<void>): void
}

/** Replaces a failed node by another in the same run: after a shortage or a lost lock, or under autopilot. */
export interface Restarter {
  /** The only one of the database. Null if its storage is not one that could be reopened. */
  readonly reopener: StoreReopener | null
  /** In a page, it takes the place of a directory on disk. */
  readonly directory?: Directory
  /** Opens the storage. Resolves with false if it stays closed for now: then `prepare()` rejects with the reason. */
  openStore (open: () => Promise<void>): Promise<boolean>
  /** Each node starts when this has resolved, and fails with what it rejects with. */
  prepare (): Promise<void> | undefined
  /** If it begins to replace the node of this run, returns the error for the callers of that node. */
  restart (run: RestartableRun, error: ReplicatorError): ReplicatorError | null
  /** Holds a call while the node is being replaced. */
  hold (run: RestartableRun, isWrite: boolean): Promise<void> | undefined
  /** For people; empty if there is nothing to add to what the node says. */
  waitingFor (node: Node): string
  /** The run has ended. Never rejects. */
  release (): Promise<void>
}
