import type { Core } from '../core/core.ts'
import type { Effect, Input, Persist } from '../core/model/effects.ts'
import type { MemberId } from '../core/model/entry.ts'
import type { LeaseState } from '../core/members/heartbeats.ts'
import type { Message } from '../core/model/messages.ts'
import type { View } from '../core/model/view.ts'
import type { ReplicatorError } from '../base/errors.ts'
import type { Latency } from '../base/latency.ts'
import { LatencyCounter } from '../base/latency.ts'
import { ObserverWriteLatency } from './observer-writes.ts'
import type { Trace, TraceShapes } from './trace.ts'
import type { SlowMember } from './slow-members.ts'
import { slowMembersOf } from './slow-members.ts'

/** An append or apply that takes this long is traced as `slow`. */
export const SLOW_MS = 1000
/** A tick that is this late indicates a process stall. */
export const PAUSE_MS = 500

/** The duration of appends and applies, in milliseconds. */
export interface DiskPace {
  /** The age of the oldest append or apply in flight; 0 if there is none. */
  readonly busyMs: number
  /** The longest append or apply since the node started. */
  readonly slowestMs: number
}

/** Times either appends or applies, which run one at a time. */
class Stopwatch {
  since: number | null = null
  slowestMs = 0
  readonly #counter = new LatencyCounter()
  readonly #trace: Trace
  readonly #what: TraceShapes['slow']['what']
  #isReported = false

  constructor (trace: Trace, what: TraceShapes['slow']['what']) {
    this.#trace = trace
    this.#what = what
  }

  begin (now: number): void {
    this.since ??= now
  }

  end (now: number): void {
    if (this.since === null) return
    const ms = now - this.since
    this.since = null
    this.#isReported = false
    this.slowestMs = Math.max(this.slowestMs, ms)
    this.#counter.add(ms)
    if (ms >= SLOW_MS) this.#report(ms, true)
  }

  get latency (): Latency {
    return this.#counter.latency
  }

  reportIfSlow (now: number): void {
    if (this.#isReported || this.since === null || now - this.since < SLOW_MS) return
    this.#isReported = true
    this.#report(now - this.since, false)
  }

  #report (ms: number, done: boolean): void {
    this.#trace.record('slow', { what: this.#what, ms: Math.round(ms), done })
  }
}

/**
 * Derives trace events and latencies from the core's inputs and effects. It runs for every write, so inputs that cause
 * no event must stay cheap and allocate nothing.
 */
export class Tracer {
  readonly #trace: Trace
  #self: MemberId = ''
  #now = 0
  readonly #append: Stopwatch
  readonly #apply: Stopwatch
  readonly #observerWrites = new ObserverWriteLatency()
  #lastPersistId = 0
  #proposedEpoch = 0
  #acceptEpoch = 0
  #promisedEpoch = 0
  #knownView: View | null = null
  #installedView: View | null = null
  #ready = false
  #reason = ''
  #lease: LeaseState = 'none'
  #phase = ''
  #slow: readonly SlowMember[] = []

  constructor (trace: Trace) {
    this.#trace = trace
    this.#append = new Stopwatch(trace, 'append')
    this.#apply = new Stopwatch(trace, 'apply')
  }

  disk (now: number): DiskPace {
    const since = Math.min(this.#append.since ?? now, this.#apply.since ?? now)
    return {
      busyMs: Math.round(now - since),
      slowestMs: Math.round(Math.max(this.#append.slowestMs, this.#apply.slowestMs))
    }
  }

  onStart (core: Core, label: string): void {
    this.#self = core.self
    this.#promisedEpoch = core.vow.epoch
    this.#knownView = core.knownView
    this.#installedView = core.installedView
    this.#trace.label = label
    this.#trace.record('start', {
      id: core.self,
      start: core.start,
      epoch: core.installedView?.epoch ?? 0,
      applied: core.applied,
      end: core.end
    })
  }

  onFailed (error: ReplicatorError): void {
    // A failed disk operation reports no completion, so stop timing it here.
    this.#append.since = this.#apply.since = null
    this.#trace.fail(error)
  }

  onStop (why: 'closed' | 'failed'): void {
    this.#trace.record('stop', { why })
  }

  onRejected ({ code, outcome = 'unknown' }: ReplicatorError): void {
    this.#trace.repeat(`reject ${code} ${outcome}`, 'reject', { code, outcome })
  }

  /** Detects stalls and lease changes. `lateMs` is the tick's delay. */
  onTick (lease: LeaseState, now: number, lateMs: number): void {
    if (lateMs >= PAUSE_MS) this.#trace.record('pause', { ms: Math.round(lateMs) })
    this.#append.reportIfSlow(now)
    this.#apply.reportIfSlow(now)
    this.#observerWrites.onTick(now)
    this.#setLease(lease)
  }

  watchSlowMembers (core: Core): void {
    const slow = slowMembersOf(core)
    for (const { id: member, cause, demotions } of slow) {
      const before = this.#slow.find(({ id }) => id === member)
      // This node's own slowness is traced as `pause` and `slow`.
      if (cause !== null && cause !== before?.cause && member !== this.#self) {
        this.#trace.repeat(`lag ${member} ${cause}`, 'lag', { member, cause })
      }
      if (demotions > (before?.demotions ?? 0)) this.#trace.record('demote', { member, demotions })
    }
    this.#slow = slow
  }

  get latency (): { append: Latency, apply: Latency, observerWrite: Latency } {
    const observerWrite = this.#observerWrites.counter.latency
    return { append: this.#append.latency, apply: this.#apply.latency, observerWrite }
  }

  /** Call it before the core handles the input. */
  onInput (input: Input, now: number): void {
    this.#now = now
    switch (input.type) {
      case 'message':
        this.#onMessage(input.from, input.message)
        break
      case 'persisted':
        this.#append.end(now)
        // Appends run sequentially, so the next queued one starts now.
        if (input.id < this.#lastPersistId) this.#append.begin(now)
        break
      case 'applied':
      case 'restored':
        this.#apply.end(now)
        break
      case 'remove':
        this.#trace.record('change', { what: 'remove', members: [input.id], force: input.force, wanted: input.wanted })
        break
      case 'recover':
        this.#trace.record('change', {
          what: 'recover',
          members: input.members,
          force: true,
          wanted: input.members.length > 0
        })
        break
    }
  }

  onEffect (effect: Effect): void {
    switch (effect.type) {
      case 'persist':
        this.#lastPersistId = effect.id
        this.#append.begin(this.#now)
        this.#onPersist(effect.persist)
        this.#observerWrites.onAppend(effect.persist.groups)
        break
      case 'send':
        this.#onSend(effect.to, effect.message)
        break
      case 'apply':
      case 'restore':
        this.#apply.begin(this.#now)
        break
      case 'disconnect':
        this.#trace.record('disconnect', { peer: effect.peer, reason: effect.reason })
        break
      case 'removed':
        this.#trace.record('removed', { epoch: this.#knownView?.epoch ?? 0 })
        break
    }
  }

  observe (core: Core, ready: boolean): void {
    const { knownView, installedView: view, progress } = core
    this.#observerWrites.observe(core, this.#now)
    if (knownView !== this.#knownView) {
      this.watchSlowMembers(core)
      this.#onKnownView(knownView)
    }
    if (view !== this.#installedView) {
      this.#installedView = view
      if (view !== null) this.#trace.record('install', { epoch: view.epoch, leads: core.leads })
    }
    const phase = progress?.phase ?? ''
    if (phase !== this.#phase) {
      this.#phase = phase
      if (progress === null) this.#trace.record('synced', { end: core.end })
      else this.#trace.record('sync', { ...progress })
    }
    if (ready !== this.#ready) {
      this.#ready = ready
      // Record the renewed lease now, instead of at the next tick.
      if (ready && this.#lease === 'expired') this.#setLease('valid')
      this.#reason = ready ? '' : core.agreement.waitingFor
      const epoch = view?.epoch ?? 0
      if (ready) this.#trace.record('ready', { epoch, leads: core.leads })
      else this.#trace.record('notready', { epoch, waitingFor: this.#reason })
    } else if (!ready && core.agreement.waitingFor !== this.#reason) {
      this.#reason = core.agreement.waitingFor
      if (this.#reason !== '') this.#trace.repeat(`waiting ${this.#reason}`, 'waiting', { reason: this.#reason })
    }
  }

  #onKnownView (knownView: View | null): void {
    const before = this.#knownView
    this.#knownView = knownView
    if (knownView === null) return
    const [wasLive, isLive] = [idsOf(before), idsOf(knownView)]
    const [were, are] = [before?.members ?? [], knownView.members]
    this.#trace.record('view', {
      epoch: knownView.epoch,
      coordinator: knownView.coordinator,
      members: are,
      live: isLive,
      excluded: wasLive.filter(id => are.includes(id) && !isLive.includes(id)),
      admitted: isLive.filter(id => !wasLive.includes(id)),
      joined: are.filter(id => !were.includes(id)),
      left: were.filter(id => !are.includes(id))
    })
  }

  #onMessage (from: MemberId, message: Message): void {
    // Do not trace messages of non-members, which could flood the buffer.
    if (this.#knownView?.members.includes(from) === false) {
      if (message.type === 'submit') this.#observerWrites.onSubmit(message, this.#now)
      return
    }
    switch (message.type) {
      case 'propose':
      case 'refuse':
      case 'promise':
      case 'accept':
      case 'accepted':
      case 'lead':
      case 'deny':
        this.#onViewMessage(from, message)
        break
      case 'relay':
        if (message.message.type === 'submit') this.#observerWrites.onSubmit(message.message, this.#now)
    }
  }

  #onSend (to: MemberId, message: Message): void {
    switch (message.type) {
      // PROPOSE and ACCEPT go to every member, so record them once per epoch.
      case 'propose':
        if (message.epoch === this.#proposedEpoch) break
        this.#proposedEpoch = message.epoch
        this.#onViewMessage(this.#self, message)
        break
      case 'accept':
        if (message.view.epoch === this.#acceptEpoch) break
        this.#acceptEpoch = message.view.epoch
        this.#onViewMessage(this.#self, message)
        break
      case 'refuse':
      case 'lead':
      case 'deny':
        this.#onViewMessage(this.#self, message)
        break
      case 'snapshot':
        this.#trace.record('serve', { peer: to, position: message.base.position })
        break
    }
  }

  #onViewMessage (
    by: MemberId,
    message: Message & { type: 'propose' | 'refuse' | 'promise' | 'accept' | 'accepted' | 'lead' | 'deny' }
  ): void {
    switch (message.type) {
      case 'propose': {
        const { epoch, members, without, recover } = message
        this.#trace.record('propose', { epoch, by, members, without, recover })
        break
      }
      case 'promise': {
        const { epoch, end, installed, complete } = message
        this.#trace.record('promise', { epoch, by, end: end.position, installed, complete })
        break
      }
      case 'refuse':
      case 'accepted':
        this.#trace.record(message.type, { epoch: message.epoch, by })
        break
      case 'accept': {
        const { epoch, coordinator } = message.view
        this.#trace.record('accept', { epoch, by, coordinator, live: idsOf(message.view) })
        break
      }
      case 'lead':
        this.#trace.record('lead', {
          epoch: message.view.epoch,
          by,
          coordinator: message.view.coordinator,
          waitMs: message.waitMs
        })
        break
      case 'deny':
        this.#trace.record('deny', { id: message.id, by, why: message.why })
    }
  }

  #onPersist ({ cut, vow, accepted, truncate, reset, copied }: Persist): void {
    if (reset !== null) this.#trace.record('reset', { position: reset.base.position })
    if (cut !== null) this.#trace.record('cut', { ...cut })
    // The same promise may be stored again to add its cluster id.
    if (vow !== null && vow.epoch > this.#promisedEpoch) {
      this.#promisedEpoch = vow.epoch
      this.#trace.record('vow', { epoch: vow.epoch, to: vow.to })
    }
    if (accepted !== null) this.#trace.record('accepted', { epoch: accepted.epoch, by: this.#self })
    if (truncate !== null) this.#trace.repeat('truncate', 'truncate', { position: truncate.position })
    if (copied) this.#trace.record('copied', {})
  }

  #setLease (lease: LeaseState): void {
    if (lease === this.#lease) return
    this.#lease = lease
    this.#trace.record('lease', { state: lease })
  }
}

function idsOf (view: View | null): MemberId[] {
  return view === null ? [] : view.live.map(({ id }) => id)
}
