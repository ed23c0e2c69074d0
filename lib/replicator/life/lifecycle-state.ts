import type { CloseReason } from '../../base/errors.ts'

/** Where one opening of the database is in its life cycle. See `spec/architecture.md`, "Life cycle". */
export type LifecycleState =
  /** The database is not open yet. Calls queue up. */
  | { readonly is: 'waiting' }
  /** The database failed to open, or (null) was closed before it had. It may open later. */
  | { readonly is: 'unopened', readonly error: Error | null }
  | { readonly is: 'running' }
  /** Tasks and hooks finish. The node works as before. */
  | { readonly is: 'draining', readonly reason: CloseReason }
  /** New writes are refused, earlier ones settle, and then read-only tasks finish. */
  | { readonly is: 'flushing', readonly reason: CloseReason }
  /** Nothing that is built on the node needs it any more. It can still go back to running. */
  | { readonly is: 'drained', readonly reason: CloseReason }
  /** The node ends, and what the opening has created is released. */
  | { readonly is: 'stopping', readonly reason: CloseReason }
  /** Final if the reason is `'replicator'`. Else the database may open again. */
  | { readonly is: 'stopped', readonly reason: CloseReason }

export type LifecycleEvent =
  /** The database begins to open; is open. */
  | { readonly type: 'opening' | 'open' }
  | { readonly type: 'unopened', readonly error: Error | null }
  /** A shutdown begins; may stop the node now; was refused. */
  | { readonly type: 'drain' | 'stop' | 'resume', readonly reason: CloseReason }
  /** The work of this state is done. */
  | { readonly type: 'done', readonly state: keyof typeof after }

/** Where the life cycle stands for a caller. The first that applies counts. */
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

/** Of two overlapping shutdowns, the more final one counts. */
const finality: readonly CloseReason[] = ['leaving', 'database', 'replicator']

/** Every transition. Returns `life` itself for an event that changes nothing, so any event may come at any time. */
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

/** A failure ends with its run: once that has stopped, the database may open again. */
export function phaseOf (life: LifecycleState, hasFailed: boolean, database: DatabaseStatus): Phase {
  if (isClosed(life)) return 'closed'
  if (hasFailed && life.is !== 'stopped') return 'failed'
  return database === 'open' ? 'open' : 'unavailable'
}

/** A new task would run: at once, or when the opening that is under way has finished. */
export function acceptsTasks (life: LifecycleState, database: DatabaseStatus): boolean {
  if (database === 'opening') return life.is === 'waiting' || life.is === 'running'
  return database === 'open' && life.is === 'running'
}

/** The node takes nothing new, and will not run again. */
export function isStopping (life: LifecycleState): boolean {
  return life.is === 'stopping' || life.is === 'stopped'
}

/** The replicator itself was closed: no node will run here again. */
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
