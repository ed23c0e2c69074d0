/**
 * This folder opens, restarts and shuts down nodes. This file is the pure state machine, `Lifecycle` feeds it the
 * database's events, `Run` does each state's work, and a `Restarter` replaces a failed node.
 *
 * The usual path is waiting → running → draining → flushing → drained → stopping → stopped. A failed opening leads from
 * waiting to unopened, and a refused shutdown from drained back to running.
 */
import type { CloseReason } from '../../base/errors.ts'

/** Where one opening of the database is in its life cycle. See `spec/architecture.md`, "Life cycle". */
export type LifecycleState =
  /** The database is not open yet. Calls queue up. */
  | { readonly is: 'waiting' }
  /** The database failed to open, or was closed first (`error` is null). It may open later. */
  | { readonly is: 'unopened', readonly error: Error | null }
  | { readonly is: 'running' }
  /** Tasks and hooks finish. The node works as before. */
  | { readonly is: 'draining', readonly reason: CloseReason }
  /** New writes are refused, earlier ones settle, and then read-only tasks finish. */
  | { readonly is: 'flushing', readonly reason: CloseReason }
  /** Tasks have ended. A refused shutdown can still return to running. */
  | { readonly is: 'drained', readonly reason: CloseReason }
  /** The node shuts down, and the run's resources are released. */
  | { readonly is: 'stopping', readonly reason: CloseReason }
  /** The run has ended. The database may open again with a new run, unless `reason` is `'replicator'`. */
  | { readonly is: 'stopped', readonly reason: CloseReason }

export type LifecycleEvent =
  /** The database has begun, or finished, opening. */
  | { readonly type: 'opening' | 'open' }
  | { readonly type: 'unopened', readonly error: Error | null }
  /** 'drain' begins a shutdown, 'stop' stops the node, and 'resume' cancels a refused shutdown. */
  | { readonly type: 'drain' | 'stop' | 'resume', readonly reason: CloseReason }
  /** The work of this state is done. */
  | { readonly type: 'done', readonly state: keyof typeof after }

/** The life cycle as callers see it. The first matching phase wins. */
export type Phase =
  /** `replicator.close()` has stopped the node, or is stopping it. This is final. */
  | 'closed'
  /** The node has failed, or the database could not be opened. */
  | 'failed'
  /** The database is open, so calls go to the node. The node need not be ready. */
  | 'open'
  /** The database is opening, closing or closed. */
  | 'unavailable'

type DatabaseStatus = 'opening' | 'open' | 'closing' | 'closed'

const after = { draining: 'flushing', flushing: 'drained', stopping: 'stopped' } as const

/** The reasons for closing, by rising precedence: when shutdowns overlap, the later one in this list wins. */
const finality: readonly CloseReason[] = ['leaving', 'database', 'replicator']

/**
 * Returns the state that follows `event`. An event that does not apply returns `life` itself, so any event may come at
 * any time.
 */
export function nextState (life: LifecycleState, event: LifecycleEvent): LifecycleState {
  const canOpen = life.is === 'waiting' || life.is === 'unopened' || (life.is === 'stopped' && !isClosed(life))
  switch (event.type) {
    case 'opening':
      return canOpen && life.is !== 'waiting' ? { is: 'waiting' } : life
    case 'open':
      return canOpen ? { is: 'running' } : life
    case 'unopened':
      return life.is === 'waiting' ? { is: 'unopened', error: event.error } : life
    case 'drain':
      if (life.is === 'running') return { is: 'draining', reason: event.reason }
      return 'reason' in life ? advance(life, life.is, event.reason) : life
    case 'stop':
      if (!('reason' in life)) return { is: 'stopping', reason: event.reason }
      return advance(life, life.is === 'stopped' ? 'stopped' : 'stopping', event.reason)
    case 'resume':
      return life.is === 'drained' && life.reason === event.reason ? { is: 'running' } : life
    case 'done':
      return life.is === event.state ? { is: after[life.is], reason: life.reason } : life
  }
}

/** Derives the phase that callers see. A failure is ignored once its run has stopped, as the database may reopen. */
export function phaseOf (life: LifecycleState, hasFailed: boolean, database: DatabaseStatus): Phase {
  if (isClosed(life)) return 'closed'
  if (hasFailed && life.is !== 'stopped') return 'failed'
  return database === 'open' ? 'open' : 'unavailable'
}

/** Whether a new task would run, now or after the current opening. */
export function acceptsTasks (life: LifecycleState, database: DatabaseStatus): boolean {
  if (database === 'opening') return life.is === 'waiting' || life.is === 'running'
  return database === 'open' && life.is === 'running'
}

export function isStopping (life: LifecycleState): boolean {
  return life.is === 'stopping' || life.is === 'stopped'
}

/** Whether the replicator itself is closed, so that no node will run again. */
export function isClosed (life: LifecycleState): boolean {
  return isStopping(life) && refusalIn(life) === 'replicator'
}

/** Why writes are refused; null if they are not. */
export function refusalIn (life: LifecycleState): CloseReason | null {
  return 'reason' in life && life.is !== 'draining' ? life.reason : null
}

type ClosingState = Extract<LifecycleState, { reason: CloseReason }>

function advance (life: ClosingState, is: ClosingState['is'], another: CloseReason): LifecycleState {
  const reason = finality.indexOf(another) > finality.indexOf(life.reason) ? another : life.reason
  return is === life.is && reason === life.reason ? life : { is, reason }
}
