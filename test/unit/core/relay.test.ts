import tape from 'tape'
import type { Effect } from '../../../lib/core/model/effects.ts'
import type { Message } from '../../../lib/core/model/messages.ts'
import type { ViewState } from '../../../lib/core/members/view-state.ts'
import { Peers } from '../../../lib/core/members/peers.ts'
import { Relay } from '../../../lib/core/origin/relay.ts'
import { viewOf } from '../../support/core-parts.ts'
import { PartHost } from './part-host.ts'

const timeout = 30_000

/** The member b, with the observers o and p, in a view that a leads. */
class FakeHost extends PartHost {
  override readonly self = 'b'
  knownView = viewOf({ epoch: 2 })
  readonly peers = new Peers()
  readonly relay = new Relay(this, { viewState: this as unknown as ViewState, peers: this.peers })
  readonly #done: string[] = []

  constructor () {
    super()
    for (const id of ['o', 'p', 'q']) this.peers.onUp(id, 5, true)
  }

  override send (to: string, message: Message): void { this.#done.push(`${to}: ${message.type} ${message.type === 'relay' ? `${message.message.type} of ${message.node} ${message.start}` : ''}`) }
  override emit (effect: Effect): void { this.#done.push(effect.type === 'disconnect' ? `disconnect ${effect.peer}${effect.isFault === false ? '' : ' for a fault'}` : effect.type) }

  /** What it has done since. */
  done (): string[] {
    return this.#done.splice(0)
  }
}

const withdraw: Message = { type: 'withdraw', epoch: 2, origin: 1, number: 3 }

tape('what an observer asks of the coordinator is passed on, with the start of its session', { timeout }, async (t) => {
  const host = new FakeHost()
  const { relay } = host
  relay.onMessage('o', withdraw)
  relay.onMessage('o', { type: 'register', epoch: 2, start: 99 })
  t.same(host.done(), ['a: relay withdraw of o 5', 'a: relay register of o 5'])
  relay.onMessage('o', { ...withdraw, epoch: 1 })
  relay.onMessage('o', { type: 'verify', applied: 1 })
  relay.onMessage('gone', withdraw)
  host.knownView = viewOf({ epoch: 2, coordinator: 'b' })
  relay.onMessage('o', withdraw)
  t.same(host.done(), [], 'nothing of another epoch, nothing else, and nothing to itself')
})

tape('an observer submits again where something may be lost', { timeout }, async (t) => {
  const host = new FakeHost()
  const { relay } = host
  for (const observer of ['o', 'p', 'q']) relay.onMessage(observer, withdraw)
  host.done()
  relay.onDown('q')
  relay.onUp('c')
  t.same(host.done(), [])
  relay.onUp('a')
  t.same(host.done(), ['disconnect o', 'disconnect p'], 'the session before has ended, and they may not know')
  relay.onUp('a')
  t.same(host.done(), [])

  relay.onMessage('o', withdraw)
  host.done()
  relay.onUnrelayed('c', 'o')
  relay.onUnrelayed('a', 'p')
  t.same(host.done(), [], 'only what it had passed on, to whom it had')
  relay.onUnrelayed('a', 'o')
  t.same(host.done(), ['disconnect o'])
})
