import type { View } from '../core/model/view.ts'
import type { ReplicatorError } from '../base/errors.ts'

/**
 * The members of the cluster, and its coordinator, from one epoch on. Members are named by their ids, 32 hex digits
 * each.
 */
export interface ViewInfo {
  epoch: number
  coordinator: string
  /** All members, live or not. */
  members: string[]
  /** The members that only vote. */
  witnesses: string[]
  /** The members that hold every write. */
  live: string[]
}

/** The progress of a node that was away and catches up. `done` equals `total` at the end. */
export interface SyncProgress {
  /**
   * In phase `'log'`, the node fetches missed writes, and `done` and `total` are log positions. In `'copy'`, it
   * receives a snapshot, and they are bytes. In `'verify'`, the snapshot is compared with the data of a member, which
   * need not be its sender. `total` is 0 while unknown.
   */
  phase: 'log' | 'copy' | 'verify'
  done: number
  total: number
  /** The id of the member that sends the data or, in phase `'verify'`, that they are compared with. */
  source: string
}

export type AutopilotAction = 'join' | 'replace' | 'remove' | 'leave' | 'wait' | 'set-aside'

/** What autopilot has done on this node, or waits for. */
export interface AutopilotEvent {
  action: AutopilotAction
  /** The member that was replaced or removed; else this node. */
  member: { id: string, name: string }
  /** A description of the action, as in the log. */
  message: string
  /** The failure that has stopped this node. It is not emitted as an `error`. */
  error?: ReplicatorError
  /** Where the data that were set aside are kept. */
  path?: string
}

/** The events of a replicator, with the arguments of their listeners. */
export interface ReplicatorEvents {
  /** Writes commit from here on: enough peers are live, and this node is in the view. */
  ready: []
  /** Writes have been blocked for a moment, or this node stops. Not emitted for a mere handover or join. */
  notready: []
  /** This node has learned of a new view, in which it need not be live. Once per view. */
  view: [view: ViewInfo]
  /** A write of this or another node can be read here. One event may stand for many writes: `changes()` gives each. */
  change: []
  /** This node catches up from another. */
  sync: [progress: SyncProgress]
  /** Autopilot has changed the members, has set data aside, or has begun to wait. */
  autopilot: [event: AutopilotEvent]
  /** A peer is connected; either side dialled. Once per connection. */
  connect: [host: string, port: number]
  disconnect: [host: string, port: number]
  /** This node tries again to connect. */
  reconnect: [host: string, port: number]
  /** Emitted after every `failAfter` consecutive failed dials. Dialling continues. */
  fail: [host: string, port: number]
  /** A connection or this node has failed. Without a listener, the logger or the console gets the error, once. */
  error: [error: Error & { code?: string } | ReplicatorError]
  /** The replicator has closed. */
  closed: []
}

export function viewInfo ({ epoch, coordinator, members, witnesses, live }: View): ViewInfo {
  return { epoch, coordinator, members: [...members], witnesses: [...witnesses], live: live.map(({ id }) => id) }
}
