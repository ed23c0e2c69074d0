import { assert } from '../base/errors.ts'
import type { Parts } from './assembly.ts'
import type { MemberId } from './model/entry.ts'
import type { Host } from './model/host.ts'
import type { Message } from './model/messages.ts'
import { epochOf, membersOnly, allowedFromObservers } from './model/messages.ts'
import type { View } from './model/view.ts'

/** Routes each message to its component, after checking the sender's role and the epoch. */
export class MessageRouter {
  readonly #host: Host
  readonly #parts: Parts

  constructor (host: Host, parts: Parts) {
    this.#host = host
    this.#parts = parts
  }

  route (from: MemberId, message: Message): void {
    const {
      peers,
      failureDetector,
      consensus,
      viewState,
      role,
      ownership,
      locality,
      heartbeats,
      source,
      catchUp,
      readIndexes,
      relay,
      observer
    } = this.#parts
    const { knownView } = viewState
    failureDetector.onHeard(from)
    peers.endSilence(from)
    const isObserver = peers.isObserver(from)
    const isMember = knownView?.members.includes(from) === true
    if (isObserver ? !allowedFromObservers.has(message.type) : membersOnly.has(message.type) && !isMember) return
    const epoch = epochOf(message)
    const coordinator = role.coordinator?.view.epoch === epoch ? role.coordinator : null
    const participant =
      role.participant?.view.epoch === epoch && role.participant.view.coordinator === from ? role.participant : null
    if (isObserver && coordinator === null) relay.onMessage(from, message)

    switch (message.type) {
      case 'status':
        if (isObserver) source.onStatus(from, message.caughtUp)
        else consensus.onStatus(from, message)
        break
      case 'schema':
        consensus.onSchema(from, message)
        break
      case 'rise':
        consensus.onRise(from, message.level)
        break
      case 'autopilot':
        consensus.onAutopilot(from, message)
        break
      case 'propose':
        consensus.acceptor.onPropose(from, message)
        break
      case 'refuse':
        consensus.proposer.onRefuse(from, message.epoch)
        break
      case 'promise':
        consensus.proposer.onPromise(from, message)
        break
      case 'accept':
        consensus.acceptor.onAccept(from, message)
        break
      case 'accepted':
        consensus.proposer.onAccepted(from, message.epoch)
        break
      case 'lead':
        consensus.acceptor.onLead(from, message)
        break
      case 'deny':
        if (!isMember) break
        // Cancel the denied request, so that it is not carried out later.
        if (viewState.onRemove(message.id, false, false)) consensus.onRequestsChanged()
        this.#host.emit({ type: 'denied', id: message.id, why: message.why })
        break
      case 'view':
        this.#onView(from, message.view)
        break
      case 'follow':
        if (coordinator !== null) role.compareLogs(from, message.outline.base, this.#parts.log.end)
        coordinator?.onFollow(from, message.outline, message.intact, heartbeats.appliedBy([from]))
        break
      case 'align':
        if (participant !== null) role.compareLogs(this.#host.self, this.#parts.log.committed, message.end)
        participant?.onAlign(message)
        break
      case 'prepare':
        participant?.onPrepare(message)
        break
      case 'ack':
        coordinator?.onAck(from, message.end, message.installed)
        break
      case 'commit':
        participant?.onCommit(message.committed)
        break
      case 'register':
        if (from === this.#host.self || peers.isUp(from, message.start)) {
          coordinator?.sequencer.onRegister(from, message.start, isObserver)
        }
        break
      case 'submit':
        if (coordinator !== null) failureDetector.slowness.meter.onWrites(from)
        if (coordinator !== null && !isObserver) locality.onWrites(from, message.writes.length)
        if (coordinator !== null && isObserver) locality.onObserverWrites(message.writes.length)
        if (coordinator === null && message.epoch < (role.coordinator?.view.epoch ?? 0)) {
          role.coordinator?.onLateSubmit(from, message)
        }
        coordinator?.sequencer.onSubmit(from, message)
        break
      case 'withdraw':
        coordinator?.sequencer.onWithdraw(from, message.origin, message.number)
        break
      case 'renew':
        // A removed member may only release its ephemeral keys.
        if (isMember || isObserver || message.ends) coordinator?.sequencer.onRenew(from, message)
        break
      case 'renewed':
        ownership.onRenewed(message)
        break
      case 'silent':
        if (epoch === viewState.vow.epoch && epoch === knownView?.epoch && from === knownView.coordinator) {
          role.silences.take(from, message)
        }
        break
      case 'noted':
        coordinator?.sequencer.reports.onNoted(from, message.number)
        break
      case 'heartbeat':
        if (isObserver) peers.onObserverPosition(from, message.applied)
        else heartbeats.onHeartbeat(from, message)
        break
      case 'grant':
        heartbeats.onGrant(from, message)
        break
      case 'pace':
        failureDetector.slowness.onReport(from, message)
        break
      case 'fetch':
        source.onFetch(from, message)
        break
      case 'fetched':
        catchUp.onFetched(from, message)
        break
      case 'copy':
        source.onRequest(from, message)
        break
      case 'snapshot':
        catchUp.onSnapshot(from, message)
        break
      case 'chunk':
        catchUp.onChunk(from, message)
        break
      case 'verify':
        source.onRequest(from, message)
        break
      case 'verifying':
        catchUp.onVerifying(from, message.position)
        break
      case 'digest':
        catchUp.onDigest(from, message)
        break
      case 'readIndex':
        readIndexes.onReadIndex(from, message.number)
        break
      case 'index':
        observer?.onIndex(message)
        this.#parts.learner.onIndex(message)
        break
      case 'relay':
        if (message.message.type === 'submit') failureDetector.slowness.meter.onWrites(message.node)
        coordinator?.sequencer.onRelay(from, message)
        break
      case 'unrelayed':
        relay.onUnrelayed(from, message.node)
        break
      default:
        assert(message satisfies never, 'every message is known')
    }
  }

  #onView (from: MemberId, view: View): void {
    const { peers, consensus, role } = this.#parts
    if (
      view.coordinator !== from ||
      !peers.isUp(from, view.coordinatorStart) ||
      !consensus.checkEpoch(from, view.epoch)
    ) return
    role.learn(view)
    role.follow(view)
  }
}
