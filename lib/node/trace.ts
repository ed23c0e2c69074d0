import createDebug from 'debug'
import { failedAttempts } from '../base/failed-attempt.ts'
import type { MemberId } from '../core/model/entry.ts'
import type { LeaseState } from '../core/members/heartbeats.ts'
import type { SlowCause } from '../core/members/slowness.ts'
import type { Environment } from '../base/env.ts'
import type { ErrorCode, Outcome, ReplicatorError } from '../base/errors.ts'
import type { Address } from '../net/network.ts'

const debug = createDebug('quorum-level:trace')

/** An event that recurs within this time only increments a counter. */
const REPEAT_MS = 60_000
/** Errors of inbound connections, which anybody can cause, take at most this share of the events. */
const INBOUND_SHARE = 1 / 8

/** Counts the occurrences of a repeated event, whose `at` is the first one's time. */
interface Repeated {
  count: number
  /** The wall-clock time of the latest occurrence. */
  last: number
}

/** The events that a node records: their names and details. Members are named by their ids, 32 hex digits each. */
export interface TraceShapes {
  /** The log was recovered; this is start number `start` of the node. */
  start: { id: MemberId, start: number, epoch: number, applied: number, end: number }
  /** The node stops taking part. */
  stop: { why: 'closed' | 'failed' }
  /** The error that stopped the node, as in `stats().failure`. */
  failed: { code: ErrorCode, message: string }
  /** An `error` event, even without a listener. `target` is the `host:port` or name that could not be reached. */
  error: { code: string, message: string, target?: string } & Repeated
  /** `failAfter` attempts to reach this address have failed in a row. */
  fail: { address: Address }

  /** A peer has connected. `start` is its incarnation number; `outbound` means that this node dialled. */
  up: { peer: MemberId, name: string, start: number, address: Address | null, outbound: boolean }
  /** A peer has disconnected. */
  down: { peer: MemberId, code: ErrorCode, message: string }
  /** This node hung up on a peer for `reason`. */
  disconnect: { peer: MemberId, reason: string }

  /**
   * Member `by` requests promises for a view of `members` that excludes the live members in `without`. `recover` marks
   * a manual recovery.
   */
  propose: { epoch: number, by: MemberId, members: readonly MemberId[], without: readonly MemberId[], recover: boolean }
  /** Member `by` refuses a proposal. */
  refuse: { epoch: number, by: MemberId }
  /** This node promised member `to` (empty: nobody in particular) to join no view before `epoch`. */
  vow: { epoch: number, to: MemberId }
  /** A promise arrived from `by`, with its log's end, its installed epoch, and whether its data are complete. */
  promise: { epoch: number, by: MemberId, end: number, installed: number, complete: boolean }
  /** Member `by` asks the others to accept a view. */
  accept: { epoch: number, by: MemberId, coordinator: MemberId, live: readonly MemberId[] }
  accepted: { epoch: number, by: MemberId }
  /** Member `by` announces a chosen view. Nothing commits in it for `waitMs`, until old leases have expired. */
  lead: { epoch: number, by: MemberId, coordinator: MemberId, waitMs: number }
  /** Member `by` denies the join or removal of `id`. */
  deny: { id: MemberId, by: MemberId, why: string }
  /**
   * This node learned of a view. `excluded` and `admitted` are the changes to the live members; `joined` and `left` are
   * the changes to the membership.
   */
  view: {
    epoch: number
    coordinator: MemberId
    members: readonly MemberId[]
    live: readonly MemberId[]
    excluded: readonly MemberId[]
    admitted: readonly MemberId[]
    joined: readonly MemberId[]
    left: readonly MemberId[]
  }
  /** Another member has become slow, as in `stats().slowMembers`. */
  lag: { member: MemberId, cause: SlowCause } & Repeated
  /** A member was demoted for being slow, for the `demotions`th time since this node started. */
  demote: { member: MemberId, demotions: number }
  /** This node installed a view in which it is live. `leads` means that it coordinates. */
  install: { epoch: number, leads: boolean }
  /** This node is not a member any more, and the members know it. */
  removed: { epoch: number }
  /** `removePeer()`, `leave()` or `recover()` was called on this node, or has timed out (`wanted` is false). */
  change: { what: 'remove' | 'recover', members: readonly MemberId[], force: boolean, wanted: boolean }

  ready: { epoch: number, leads: boolean }
  /** The node is no longer ready. If `waitingFor` is empty, a later `waiting` event may give the reason. */
  notready: { epoch: number, waitingFor: string }
  waiting: { reason: string } & Repeated
  /** Writes commit again after a stall of `ms`, even if the node stayed ready. */
  resume: { ms: number }
  /** As in `stats().lease`. */
  lease: { state: LeaseState }

  /** Catching up from `source` has entered a new phase, as in the event `sync`. */
  sync: { phase: 'log' | 'copy' | 'verify', source: MemberId, done: number, total: number }
  /** The node has caught up. `end` is its last log position. */
  synced: { end: number }
  /** An incoming snapshot transfer begins: the local log is deleted, and restarts after `position`. */
  reset: { position: number }
  /** The incoming snapshot transfer is complete. */
  copied: Record<never, never>
  /** This node begins to send `peer` a snapshot as of `position`. */
  serve: { peer: MemberId, position: number }
  /** The log's entries after `position`, which were never acknowledged, are discarded. */
  cut: { position: number, epoch: number }
  /** The log's entries up to `position` are deleted. */
  truncate: { position: number } & Repeated

  /** An append or apply is slow. Recorded while it hangs, and with `done` when it ends. */
  slow: { what: 'append' | 'apply', ms: number, done: boolean }
  /** The process was suspended, or its event loop blocked, for `ms`. */
  pause: { ms: number }
  /** Writes that were called here were rejected. */
  reject: { code: ErrorCode, outcome: Outcome } & Repeated
}

export type TraceName = keyof TraceShapes

/** Something that happened on a node. `at`: the wall clock, in milliseconds. */
export type TraceEvent = { [E in TraceName]: { at: number, event: E } & TraceShapes[E] }[TraceName]

type RepeatedName = { [E in TraceName]: TraceShapes[E] extends Repeated ? E : never }[TraceName]

/** A node's recent diagnostic events. They are formatted only when read. */
export class Trace {
  /** Names the node, if several share a process. */
  label = ''
  readonly #env: Pick<Environment, 'wall'>
  readonly #max: number
  readonly #onEvent: (event: TraceEvent) => void
  /** The events, oldest first. */
  readonly #events = new Set<TraceEvent>()
  /** The events that are errors of inbound connections. */
  readonly #inbound = new Set<TraceEvent>()
  /** The buffered events whose repeats are counted, by deduplication key. */
  readonly #repeated = new Map<string, TraceEvent & Repeated>()

  /** Keeps `max` events. `onEvent` is called for each, but not for counted repeats. */
  constructor (env: Pick<Environment, 'wall'>, max: number, onEvent: (event: TraceEvent) => void = () => {}) {
    this.#env = env
    this.#max = max
    this.#onEvent = onEvent
  }

  record<E extends TraceName> (event: E, details: TraceShapes[E]): void {
    this.#add({ at: this.#env.wall(), event, ...details } as unknown as TraceEvent)
  }

  /**
   * Records an event, or only counts it if `key` occurred recently, so that repeated failures do not evict their cause.
   */
  repeat<E extends RepeatedName> (
    key: string, event: E, details: Omit<TraceShapes[E], keyof Repeated>, isInbound = false
  ): void {
    if (this.#max === 0) return
    const now = this.#env.wall()
    const last = this.#repeated.get(key)
    if (last !== undefined && Math.abs(now - last.last) < REPEAT_MS) {
      last.count++
      last.last = now
      Object.assign(last, details)
      return
    }
    const first = { at: now, event, ...details, count: 1, last: now } as unknown as TraceEvent & Repeated
    if (isInbound) this.#inbound.add(first)
    this.#add(first)
    this.#repeated.set(key, first)
  }

  error (error: Error): void {
    const code = 'code' in error && typeof error.code === 'string' ? error.code : ''
    const attempt = failedAttempts.get(error)
    const isInbound = attempt?.isInbound === true
    const where = attempt === undefined || isInbound ? {} : { target: attempt.target }
    this.repeat(`error ${code} ${error.message}`, 'error', { code, message: error.message, ...where }, isInbound)
  }

  /** Records a fatal error, and attaches the trace to it. */
  fail (error: ReplicatorError): void {
    this.record('failed', { code: error.code, message: error.message })
    Object.defineProperty(error, 'trace', { value: this.list(), configurable: true, writable: true })
  }

  /** Returns copies of the events, oldest first. */
  list (): TraceEvent[] {
    return [...this.#events].map(event => structuredClone(event))
  }

  #add (event: TraceEvent): void {
    if (debug.enabled) debug('%s %s %o', this.label, event.event, event)
    this.#onEvent(event)
    if (this.#max === 0) return
    this.#events.add(event)
    if (this.#inbound.size > Math.ceil(INBOUND_SHARE * this.#max)) this.#forgetOldest(this.#inbound)
    if (this.#events.size > this.#max) this.#forgetOldest(this.#events)
  }

  #forgetOldest (events: Set<TraceEvent>): void {
    const event = events.values().next().value as TraceEvent
    this.#events.delete(event)
    this.#inbound.delete(event)
    if (!('last' in event)) return
    for (const [key, repeated] of this.#repeated) if (repeated === event) this.#repeated.delete(key)
  }
}
