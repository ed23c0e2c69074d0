import type { Environment } from '../../base/env.ts'
import { isFullDisk } from '../../base/shortage.ts'
import { abortable, backgroundTimers, sleep, withSignal } from '../../base/wait.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import { requireKernel } from '../../replicator/kernel/kernel.ts'
import { LocalNode } from '../../replicator/kernel/local-node.ts'
import type { ReplicatorStats } from '../../replicator/stats.ts'
import type { Owner } from '../handle/index.ts'
import { handleOf } from '../handle/index.ts'
import { watchLease } from './clock-steps.ts'
import type { Fence } from './fence.ts'
import { BUSY_ADVICE } from './fence.ts'
import { activeMark, parseMark } from './mark.ts'
import type { Lockable, TicketRef } from './ticket.ts'
import { untilDeleted } from './ticket.ts'

/** Time is counted in polls, so that a pause of this process is not held against another. */
const POLL_MS = 100
/** A holder that is not live, or whose calls make no progress, rewrites its ticket after this many polls. */
const RENEW_POLLS = 3
/** Long enough for a redial, and for a rewrite by a holder that has lost only its link to this member. */
const DISCONNECTED_POLLS = 7
/** A holder waits this much longer than the timeout, which the exclusion of another member may take. */
const GRACE_POLLS = 10
/** A holder gives up once it has been isolated this many timeouts longer than it has been in contact. */
const ISOLATION_TIMEOUTS = 2
/** The minimum of the timeout, which must leave time for several rewrites. */
const TIMEOUT_MIN_MS = 1000

interface Member { stats (): ReplicatorStats }

/**
 * How a caller of `runActive()` waits for the lock, and keeps it. Members take over from a member before its ticket
 * expires. A mistake here costs a restart of the library, but no data, since the holder's writes are fenced.
 *
 * A live member keeps its ticket. Any other must show by rewriting the ticket that it can still write: a demoted member
 * can, and one whose disk hangs cannot. See `spec/active.md`.
 */
export class Standby {
  /** Null on a client. */
  readonly node: LocalNode | null
  /** Null on a client or an observer, whose tickets expire as usual. */
  readonly #member: Member | null
  readonly #timers: Pick<Environment, 'setTimer'>
  readonly #timeoutPolls: number

  constructor (replicator: Lockable) {
    const handle = handleOf(replicator)
    this.node = handle.isClient ? null : new LocalNode(requireKernel(replicator))
    this.#member = handle.isClient || handle.isObserver ? null : replicator as Lockable & Member
    this.#timers = backgroundTimers(handle.env)
    this.#timeoutPolls = Math.max(TIMEOUT_MIN_MS, this.node?.kernel.settings.failureTimeoutMs ?? 0) / POLL_MS
    if (this.node !== null && this.#member !== null) warnOfShortTimeouts(this.node.kernel)
  }

  /**
   * Returns the mark for this caller's ticket. First waits until tickets are hidden keys, which the library can neither
   * see nor delete. By then, the node also knows its id.
   */
  async prepare (signal: AbortSignal | undefined): Promise<string> {
    if (this.node !== null) await abortable(this.node.kernel.hidden.create('Calls of runActive()'), signal)
    return activeMark(this.#member?.stats().id)
  }

  /** Whether the caller queues again after this error, because its node restarts when the disk has room. */
  outlasts (error: unknown): boolean { return isFullDisk(error) && this.node?.hasFailedForGood === false }

  /** Returns the lock that `make` creates, with a signal that aborts like `owning`, but not at a clock step. */
  lock<Lock extends { signal: AbortSignal }> (
    owner: Owner, owning: AbortSignal, make: (lost: AbortSignal) => Lock
  ): Lock {
    const [{ node }, lost] = [this, new AbortController()]
    const lease: Owner = {
      get ownedMs () { return owner.ownedMs },
      get graceMs () { return (node ?? owner).graceMs ?? 0 },
      owning: () => owner.owning()
    }
    const lock = make(lost.signal)
    watchLease(this.#timers, lease, owning, lock.signal, () => { lost.abort() })
    return lock
  }

  /** Resolves when the ticket `before`, or this caller's `own`, is deleted. May delete `before` itself. */
  async wait (before: TicketRef, own: TicketRef, signal: AbortSignal | undefined): Promise<void> {
    const member = this.#member
    if (member === null) return await untilDeleted(before, signal)
    const { memberId } = parseMark(before.key)
    let [notLive, disconnected] = [0, 0]
    const evict = async (id: string, done: AbortSignal): Promise<never> => {
      let silent = 0
      for (;;) {
        await sleep(this.#timers, POLL_MS, done)
        const { status, live, peers, id: self } = member.stats()
        // A member whose link flaps is never silent for long enough to fail, and is demoted only while a write waits.
        if (live.includes(id) && this.node?.isCutOff(id) === true && ++silent >= this.#timeoutPolls) {
          silent = 0
          forceWrite(own)
        }
        notLive = status === 'ready' && id !== self && !live.includes(id) ? notLive + 1 : 0
        disconnected = peers.some(peer => peer.id === id && peer.connected) ? 0 : disconnected + 1
        // A demoted member may be too far behind to have seen the rewrites.
        const isStuck = notLive >= this.#timeoutPolls && live.includes(self)
        const isGone = notLive > 0 && disconnected >= DISCONNECTED_POLLS
        // If the deletion fails, the next poll decides again.
        if (isStuck || isGone) await Promise.allSettled([before.line.del(before.key)])
      }
    }
    await withSignal([signal], done => Promise.race([
      untilDeleted(before, done, () => { notLive = disconnected = 0 }),
      untilDeleted(own, done),
      ...memberId === undefined ? [] : [evict(memberId, done)]
    ]))
  }

  /** Rewrites the holder's ticket while its health is in doubt, and ends the term about when others take over. */
  hold (fence: Fence, ticket: TicketRef): void {
    const member = this.#member
    if (member === null) return
    let [polls, isRenewing, isStalled] = [0, false, fence.watchProgress()]
    /** The polls in which the node had no contact with other members, less those in which it had. */
    let isolation = 0
    const poll = (): void => {
      if (fence.ended.aborted) return
      const stats = member.stats()
      const { status, pause, live, id } = stats
      isolation = Math.max(0, isolation + (this.#isIsolated(stats) ? 1 : -1))
      if (isolation > ISOLATION_TIMEOUTS * this.#timeoutPolls) return fence.end('its node is cut off most of the time')
      polls = status === 'ready' && pause === null && live.includes(id) && !isStalled() ? 0 : polls + 1
      isStalled = fence.watchProgress()
      if (polls > this.#timeoutPolls + GRACE_POLLS) return fence.end(`its node cannot write. ${BUSY_ADVICE}`)
      this.#timers.setTimer(poll, POLL_MS)
      // The cluster notices a hung disk only at a write, and a transaction hangs earlier, in its read.
      if (polls === 2 * RENEW_POLLS) forceWrite(ticket)
      if (isRenewing || polls < RENEW_POLLS) return
      isRenewing = true
      fence.renew(() => { [polls, isRenewing] = [0, false] })
    }
    poll()
  }

  #isIsolated ({ id: self, members, peers }: ReplicatorStats): boolean {
    const isReached = (id: string): boolean =>
      peers.some(peer => peer.id === id && peer.connected) && this.node?.isCutOff(id) === false
    // Of two members, the other cannot take over alone.
    return members.length > 2 && !members.some(id => id !== self && isReached(id))
  }
}

/** Deletes a key that does not exist. Only the cluster's reaction matters, and not whether the write commits. */
function forceWrite ({ line, key }: TicketRef): void {
  void Promise.allSettled([line.del(`${key}.`)])
}

/** A call that times out ends its term, so raising only `failureTimeoutMs` does not allow a longer pause. */
function warnOfShortTimeouts (kernel: Kernel): void {
  const { failureTimeoutMs } = kernel.settings
  const short = (['writeTimeoutMs', 'readTimeoutMs'] as const).filter(name => kernel.settings[name] < failureTimeoutMs)
  if (short.length === 0) return
  kernel.warn('runActive(): a call that times out ends the term, even in a pause shorter than failureTimeoutMs. ' +
    `Raise ${short.join(' and ')} to at least ${failureTimeoutMs}`)
}
