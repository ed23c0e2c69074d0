/** Translates what the cores of real nodes do into steps of the model in `spec/model`, which must allow each. */
import type { Core } from '../../../lib/core/core.ts'
import { CLOCK_RATE_BOUND, LEASE_MS } from '../../../lib/core/model/constants.ts'
import type { Input, Persist } from '../../../lib/core/model/effects.ts'
import type { EntryId, MemberId } from '../../../lib/core/model/entry.ts'
import { lastPosition } from '../../../lib/core/model/entry.ts'
import type { Message } from '../../../lib/core/model/messages.ts'
import type { View as RealView } from '../../../lib/core/model/view.ts'
import { isLive } from '../../../lib/core/model/view.ts'
import { LeaseModel } from '../../../spec/model/leases.ts'
import type { Log } from '../../../spec/model/log.ts'
import { emptyLog } from '../../../spec/model/log.ts'
import { isSameSet } from '../../../spec/model/members.ts'
import type { Id } from '../../../spec/model/model.ts'
import type { Progress, View } from '../../../spec/model/views.ts'
import { describe } from '../../model/describe.ts'
import type { Step } from '../../model/search.ts'
import { take } from '../../model/search.ts'

type Steps = Array<Step<LeaseModel>>

/** A node has done what the model does not allow. */
export class Breach extends Error {}

/** Called by `ModelCheck`, with the events of all cores in the order in which they happen. */
export class ModelSteps {
  readonly model = Object.assign(new LeaseModel(), { leaseTime: LEASE_MS })
  /** How many steps of each kind were taken. */
  readonly counts: Record<string, number> = {}
  /** Called after each step. */
  onStep: ((step: Step<LeaseModel>) => void) | null = null
  /** Called with the names of two machines, before the first sends LEAD to the second. */
  onLead: ((proposer: string, coordinator: string) => void) | null = null
  readonly #nameOf: (member: MemberId) => string
  readonly #members: MemberId[] = []
  /** By cluster and epoch. `entries` has the logs that end in this epoch, by their ends. */
  readonly #views = new Map<string, { readonly view: View, readonly entries: Map<number, Log> }>()
  readonly #proposed = new WeakSet<RealView>()
  /** By node, the steps that are on their way to its disk. The model takes them when they arrive. */
  readonly #unsynced: Steps[][] = []
  /** By node, the epoch of the last PROMISE that it has sent. */
  readonly #promisesSent: number[] = []
  /** By node, the true time of each heartbeat, by the clock reading that names it. */
  readonly #heartbeats: Array<Map<number, number>> = []

  constructor (nameOf: (member: MemberId) => string) {
    this.#nameOf = nameOf
  }

  /** A process has started `ageMs` ago. Its disk must have what was synced, and may have the first of the rest. */
  onStart (core: Core, ageMs: number): void {
    const id = this.#id(core.self)
    const { now } = this.model
    this.model.now -= ageMs / (1 - CLOCK_RATE_BOUND)
    this.#take(['restart', id])
    this.model.now = now
    const unsynced = this.#unsynced[id]?.splice(0).flat() ?? []
    while (!this.#isOnDisk(core)) {
      const step = unsynced.shift()
      this.#require('disk-keeps', step !== undefined, core, `starts with ${JSON.stringify(this.#diskOf(core))}`)
      this.#take(step as Step<LeaseModel>)
    }
  }

  onInput (core: Core, input: Input): void {
    if (input.type !== 'message' || input.message.type !== 'heartbeat' || input.message.epoch !== 0) return
    if (core.isUp(input.from)) this.#take(['release', this.#id(core.self), this.#id(input.from)])
  }

  onPersist (core: Core, input: Input, { vow, accepted, reset, cut, groups = [], view }: Partial<Persist>): void {
    const id = this.#id(core.self)
    const unsynced = (this.#unsynced[id] ??= [])
    const known = core.knownView
    const isFetched = input.type === 'message' && input.message.type === 'fetched'
    const followed = known === null || isFetched ? null : this.#view(core, known)
    const steps: Steps = []
    // A vow is stored again when the node learns the id of its cluster.
    const isStored = (epoch: number): boolean => this.model.disk(id).promised === epoch ||
      unsynced.flat().some(step => step[0] === 'promise' && step[2] === epoch)
    if (vow != null && !isStored(vow.epoch)) steps.push(['promise', id, vow.epoch])
    if (accepted != null) steps.push(['accept', id, this.#view(core, accepted)])
    if (reset != null) steps.push(['fetch', id, this.#log(core, reset.base)])
    if (cut != null) steps.push(followed === null ? ['discard', id, cut.position] : ['cut', id, followed, cut.position])
    for (const group of groups) {
      const position = lastPosition(group)
      if (core.leads) this.#prepare(core, group.epoch, group.entries.length)
      const log = this.#log(core, { position, epoch: group.epoch })
      steps.push(followed === null ? ['fetch', id, log] : ['append', id, followed, position])
    }
    // A witness stores views too, but only to remember that it is a member.
    if (view != null && isLive(view, core.self)) {
      steps.push(view.coordinator === core.self ? ['open', this.#view(core, view)] : ['install', id, this.#view(core, view)])
    }
    unsynced.push(steps)
  }

  /** The node's oldest call of `persist()` is durable. */
  onPersisted (core: Core): void {
    for (const step of this.#unsynced[this.#id(core.self)]?.shift() ?? []) this.#take(step)
  }

  onSend (core: Core, message: Message): void {
    const id = this.#id(core.self)
    const { model } = this
    if (message.type === 'promise') {
      const text = `sends PROMISE for epoch ${message.epoch}`
      this.#require('promise-once', message.epoch > (this.#promisesSent[id] ?? 0), core, text)
      this.#require('promise-sent', message.epoch === model.disk(id).promised, core, text)
      this.#promisesSent[id] = message.epoch
    } else if (message.type === 'accept') {
      if (!this.#proposed.has(message.view)) this.#propose(core, message.view)
    } else if (message.type === 'accepted') {
      this.#require('accept-durable', model.disk(id).accepted?.epoch === message.epoch, core, `sends ACCEPTED for view ${message.epoch}`)
    } else if (message.type === 'lead') {
      const { view } = message
      this.#require('open-chosen', model.of(this.#view(core, view)).isChosen, core, `sends LEAD for view ${view.epoch}`)
      if (view.coordinator !== core.self) this.onLead?.(this.#nameOf(core.self), this.#nameOf(view.coordinator))
    } else if (message.type === 'ack') {
      const view = this.#view(core, { cluster: core.cluster, epoch: message.epoch })
      if (message.installed) this.#take(['vote', id, view, message.end])
    } else if (message.type === 'status') {
      const { epoch = 0 } = message.view ?? {}
      if (epoch > (model.announced[id] ?? 0)) this.#take(['announce', id, epoch])
    } else if (message.type === 'heartbeat') {
      (this.#heartbeats[id] ??= new Map()).set(message.sent, model.now)
    }
  }

  /** The node takes its log for committed up to here. Only the coordinator of `real` decides that. */
  onCommit (core: Core, position: number, real: RealView | null): void {
    if (real?.coordinator === core.self) {
      const view = this.#view(core, real)
      // Its own vote is no message.
      this.#take(['vote', view.coordinator, view, position])
      this.#take(['commit', view, position])
    }
    if (position <= core.committed) return
    const isCommitted = this.model.isCommitted(this.#log(core, core.tail.nameAt(position)), Infinity)
    this.#require('fetch-committed', isCommitted, core, `takes position ${position} for committed`)
  }

  onGrant (core: Core, holder: MemberId, { epoch, sent }: Message & { type: 'heartbeat' }): void {
    const id = this.#id(holder)
    this.#take(['grant', this.#id(core.self), id, epoch, this.#heartbeats[id]?.get(sent) as number])
  }

  onEndWait (core: Core, view: RealView): void {
    this.#take(['endWait', this.#view(core, view)])
  }

  /** The node would answer a consistent read now. */
  onReadable (core: Core): void {
    const id = this.#id(core.self)
    if (!this.model.declaredDead.includes(id)) this.#take(['read', id, this.#view(core, core.installedView as RealView)])
  }

  /** The model makes the view from the same promises and choices. Both must derive the same. */
  #propose (core: Core, real: RealView): void {
    const { model } = this
    const { epoch, leaseFree: isLeaseFree } = real
    const { promises, change } = core.agreement.proposer.proposal as NonNullable<Core['agreement']['proposer']['proposal']>
    const ids = (members: readonly MemberId[]): Id[] => members.map(member => this.#id(member))
    const promisers = ids([...promises.keys()])
    const predecessor = model.predecessorOf(model.promisesFor({ epoch, promisers }))
    const knowsChosen = [...promises.values()].some(({ known }) => known === predecessor?.epoch)
    const roles = { members: ids(real.members), live: ids(real.live.map(({ id }) => id)), coordinator: this.#id(real.coordinator) }
    model.declaredDead = [...model.declaredDead, ...ids(change?.forced ?? [])]
    this.#take(['propose', { epoch, promisers, knowsChosen, isLeaseFree, ...roles }])

    const { view } = model.progress.at(-1) as Progress
    const since = real.live.map(({ since }) => since).join(', ')
    this.#require('derive-since', since === view.since.join(', '), core, `proposes view ${epoch} with since ${since}, not ${view.since.join(', ')}`)
    this.#require('derive-before', isSameSet(ids(real.before), view.before), core, `proposes view ${epoch} with another before`)
    this.#proposed.add(real)
    this.#views.set(`${real.cluster} ${epoch}`, { view, entries: new Map() })
  }

  #prepare (core: Core, epoch: number, count: number): void {
    const view = this.#view(core, { cluster: core.cluster, epoch })
    for (let i = 0; i < count; i++) {
      this.#take(['prepare', view])
      const { log } = this.model.of(view)
      this.#views.get(`${core.cluster} ${epoch}`)?.entries.set(log.end, log)
    }
  }

  #diskOf ({ self, vow, installedView, promiseFields, tail }: Core): Record<string, number> {
    const installed = installedView !== null && isLive(installedView, self) ? installedView.epoch : 0
    // A node reports an installed view as accepted.
    const { epoch: accepted = 0 } = promiseFields.accepted ?? {}
    return { promised: vow.epoch, accepted, installed, end: tail.end.position, endEpoch: tail.end.epoch }
  }

  #isOnDisk (core: Core): boolean {
    const { promised, accepted, installed, log } = this.model.disk(this.#id(core.self))
    const real = this.#diskOf(core)
    return real.promised === promised && real.installed === installed && real.end === log.end && real.endEpoch === log.epoch &&
      real.accepted === Math.max(accepted?.epoch ?? 0, core.installedView?.epoch ?? 0)
  }

  #id (member: MemberId): Id {
    const id = this.#members.indexOf(member)
    return id === -1 ? this.#members.push(member) - 1 : id
  }

  #view (core: Core, { cluster, epoch }: Pick<RealView, 'cluster' | 'epoch'>): View {
    const view = this.#views.get(`${cluster} ${epoch}`)?.view
    this.#require('view-proposed', view !== undefined, core, `acts in view ${epoch}`)
    return view as View
  }

  #log (core: Core, { position, epoch }: EntryId): Log {
    const log = position === 0 ? emptyLog : this.#views.get(`${core.cluster} ${epoch}`)?.entries.get(position)
    this.#require('append-prepared', log !== undefined, core, `has the entry ${position}@${epoch}`)
    return log as Log
  }

  #take (step: Step<LeaseModel>): void {
    const { model } = this
    take(model, step)
    this.counts[step[0]] = (this.counts[step[0]] ?? 0) + 1
    if (model.brokenRule === null) return this.onStep?.(step)
    const sentence = describe(step, model, id => this.#nameOf(this.#members[id] as MemberId))
    throw new Breach(`${sentence} That breaks the rule ${model.brokenRule}.`)
  }

  /** For what the model has no rule, because its steps cannot express it. */
  #require (rule: string, isKept: boolean, core: Core, action: string): void {
    if (!isKept) throw new Breach(`${this.#nameOf(core.self)} ${action}. That breaks the rule ${rule}.`)
  }
}
