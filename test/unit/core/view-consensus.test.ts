import tape from 'tape'
import { EPOCHS_AHEAD_MAX } from '../../../lib/core/model/constants.ts'
import type { Founding } from '../../../lib/core/model/messages.ts'
import type { View, EpochPromise } from '../../../lib/core/model/view.ts'
import { noPromise } from '../../../lib/core/model/view.ts'
import { foundingOf, statusOf } from '../../support/core-parts.ts'
import { FakeHost, members, view } from './view-consensus-host.ts'

const timeout = 30_000

tape('as an acceptor', { timeout }, async (t) => {
  let host = new FakeHost().connect('b', 'c')
  host.propose('b', 5)
  t.same([host.vow.epoch, host.vow.to, host.sent()], [5, 'b', []], 'a promise holds at once, and is not told before it is durable')
  host.disk.shift()?.()
  t.same(host.sent(), ['b promise 5'], 'then it is')
  host.propose('b', 5)
  t.same([host.sent(), host.disk.length], [['b refuse 5'], 0], 'there is one promise for each epoch')

  host.propose('b', 6)
  host.propose('c', 7)
  host.disk.shift()?.()
  t.same(host.sent(), [], 'a promise that another has overtaken on its way to the disk is nobody\'s')
  host.disk.shift()?.()
  t.same(host.sent(), ['c promise 7'])

  host.consensus.acceptor.onAccept('b', { type: 'accept', view: view(6, 'b') })
  host.consensus.acceptor.onAccept('b', { type: 'accept', view: view(7, 'b') })
  t.same([host.disk.length, host.accepted?.epoch], [0, 4], 'a view is accepted in the epoch promised only, and from whom it was promised to')
  host.consensus.acceptor.onAccept('c', { type: 'accept', view: view(7, 'b') })
  t.same([host.accepted?.epoch, host.sent()], [7, []], 'what is accepted is not told before it is durable')
  host.disk.shift()?.()
  t.same(host.sent(), ['c accepted 7'])

  host.consensus.acceptor.onAccept('c', { type: 'accept', view: view(7, 'b') })
  host.propose('b', 8)
  host.disk.shift()?.()
  t.same(host.sent(), [], 'nor after a later promise')

  host = new FakeHost().connect('b', 'c')
  const refused: Array<[string, () => void]> = [
    ['an epoch of before', () => { host.propose('b', 4) }],
    ['an epoch that nobody can have reached', () => { host.propose('b', 5 + 2 * EPOCHS_AHEAD_MAX) }],
    ['somebody who is no member', () => { host.propose('d', 5) }],
    ['somebody who knows an older view', () => { host.propose('b', 5, { known: 3 }) }],
    ['somebody who knows a newer view', () => { host.propose('b', 5, { known: 5 }) }],
    ['another cluster', () => { host.propose('b', 5, { cluster: 'other' }) }],
    ['without somebody that is as well connected as the proposer', () => { host.propose('c', 5, { without: ['b'] }) }]
  ]
  for (const [what, propose] of refused) {
    propose()
    t.ok(host.sent().every(line => / refuse /.test(line)) && host.vow.epoch === 4 && host.disk.length === 0, `no promise for ${what}`)
  }
  host.fit = false
  host.propose('b', 5)
  t.same([host.sent(), host.vow.epoch], [['b refuse 5'], 4], 'nor from a node that can take no part')
})

tape('as a founder', { timeout }, async (t) => {
  const host = new FakeHost()
  Object.assign(host, { vow: noPromise, knownView: null, accepted: null, founding: foundingOf() })
  const say = (from: string, promised: number, vowed: string[]): EpochPromise => {
    host.consensus.onStatus(from, statusOf({ promised, founding: foundingOf({ vowed }) }))
    return host.vow
  }
  for (const id of ['0', 'b']) host.consensus.onUp(id, 1)
  host.propose('b', 1, { known: 0, cluster: '', members: ['0', 'a', 'b'] })
  t.same([host.sent(), host.vow], [['b refuse 1'], noPromise], 'only the first of the founders proposes')
  host.propose('0', 1, { known: 0, cluster: '', members: ['0', 'a', 'b'] })
  const { vow } = host
  t.same([vow.to, vow.members], ['0', ['0', 'a', 'b']])

  t.equal(say('0', 0, []), vow, 'the proposer is not bound yet')
  t.equal(say('0', 1, ['0', 'a', 'b']), vow, 'it is, to the same founders')
  t.equal(say('b', 7, ['b', 'c']), vow, 'what others are bound to ends nothing')
  t.same(say('0', 1, ['0', 'c']), { epoch: 2, to: '', members: [], cluster: '' }, 'it is bound to others: nothing can come of it')

  Object.assign(host, { vow: noPromise, disk: [] })
  host.consensus.onDown('0')
  t.equal(say('b', 5, ['a', 'b', 'c']).epoch, 5, 'who does not go on with its own proposal promises so')
  host.sent()
  t.equal(say('b', 5, ['a', 'b', 'c']).epoch, 5, 'once')
})

tape('as a founder that may begin without some of those that it lists', { timeout }, async (t) => {
  /** Whom it states as required once these have been there for so long; null: it waits for all. */
  const begins = (
    there: string, listed: Partial<Founding>, ofOthers: Founding | null = foundingOf(), ms = 10_000, minConsensus = 1
  ): string | null => {
    const host = new FakeHost(true)
    const founding = foundingOf({ founders: 2, ...listed })
    Object.assign(host, { vow: noPromise, knownView: null, accepted: null, founding, minConsensus })
    for (const id of there) {
      host.consensus.onUp(id, 1)
      host.consensus.onStatus(id, statusOf({ founding: ofOthers }))
    }
    host.awake = ms
    host.consensus.evaluate()
    const { status } = host.consensus
    return status.founding === founding ? null : `${status.founding?.required.join('')} ${status.founding?.unresolved}`
  }
  t.equal(begins('b', { required: ['b'], unresolved: 1 }), 'b 0')
  t.equal(begins('b', { required: ['b'], unresolved: 1 }, foundingOf(), 9999), null, 'not before that')
  t.equal(begins('b', { required: ['b', 'c'] }), 'b 0', 'who was there, and is gone, is missing, too')
  t.equal(begins('b', { required: ['b'], unresolved: 2 }), null, 'two of four are not more than half')
  t.equal(begins('bc', { required: ['b', 'c'], unresolved: 2 }), 'bc 0', 'each of three has two addresses, and one network is down')
  t.equal(begins('bc', { required: ['b', 'c'], unresolved: 1, founders: 4 }), null, 'not so many as were asked for')
  t.equal(begins('b', { required: ['b'], unresolved: 1 }, foundingOf(), 10_000, 2), null, 'no write could commit')
  t.equal(begins('b', { required: ['b'], unresolved: 1, data: '11' }), null, 'it has data')
  t.equal(begins('b', { required: ['b'], unresolved: 1 }, foundingOf({ data: '11' })), null, 'another has')
  t.equal(begins('b', { required: ['b'], unresolved: 1 }, null), null, 'another founds nothing: it may know of a cluster')
  t.equal(begins('b', { required: ['b'], unresolved: 1, vowed: ['a', 'b', 'c'] }), null, 'it is bound')
})

tape('as the one that is to lead', { timeout }, async (t) => {
  const host = new FakeHost().connect('b', 'c')
  const lead = (from: string, chosen: View): number => {
    host.consensus.acceptor.onLead(from, { type: 'lead', view: chosen, waitMs: 0 })
    return host.opened.length
  }
  host.propose('c', 5)
  t.equal(lead('b', view(5)), 0, 'not for anybody but the proposer')
  t.equal(lead('c', view(6)), 0, 'not in an epoch that was not promised')
  t.equal(lead('c', view(5, 'b')), 0, 'not in another\'s place')
  t.equal(lead('c', { ...view(5), coordinatorStart: 2 }), 0, 'not as another start of this node')
  t.equal(lead('c', view(5)), 1, 'else it opens the view')
  host.learn(view(5))
  t.equal(lead('c', view(5)), 1, 'once')
})

/** b, which led, is gone; a asks c and itself. */
function proposing (): FakeHost {
  const host = new FakeHost().connect('b', 'c')
  host.awake = 1000
  host.hear('c')
  host.consensus.evaluate()
  return host
}

tape('as a proposer', { timeout }, async (t) => {
  let host = proposing()
  t.same(host.sent(), ['c propose 5'], 'the member that comes first goes on without a silent coordinator, and promises last')
  host.consensus.evaluate()
  t.same(host.sent(), [], 'it asks once')
  host.consensus.proposer.onPromise('b', host.promiseOf(5))
  host.consensus.proposer.onPromise('c', host.promiseOf(4))
  t.same(host.sent(), [], 'promises of others, or of another epoch, do not count')
  host.consensus.proposer.onPromise('c', host.promiseOf(5))
  t.same(host.sent(), ['a propose 5'])
  host.consensus.proposer.onPromise('a', host.promiseOf(5))
  const [chosen] = host.views()
  t.same([chosen?.epoch, chosen?.coordinator, chosen?.live.map(({ id }) => id)], [5, 'a', ['a', 'c']])
  t.same(host.sent(), ['a accept 5', 'c accept 5'], 'everybody who has promised is asked to accept')
  host.consensus.proposer.onAccepted('b', 5)
  host.consensus.proposer.onAccepted('c', 4)
  host.consensus.proposer.onAccepted('c', 5)
  host.consensus.proposer.onAccepted('c', 5)
  t.same(host.sent(), [], 'no member counts twice')
  host.consensus.proposer.onAccepted('a', 5)
  t.same(host.sent(), ['a lead 5'], 'a majority has chosen the view')
  host.consensus.proposer.onAccepted('a', 5)
  t.same(host.sent(), [], 'and its coordinator is told once')

  host = proposing()
  host.sent()
  host.consensus.proposer.onPromise('c', host.promiseOf(5, { accepted: view(4, 'c', 'c') }))
  host.consensus.proposer.onPromise('a', host.promiseOf(5, { accepted: view(3) }))
  t.same(host.views()[0]?.coordinator, 'c', 'it goes on from the newest view that any of them has accepted')

  host = proposing()
  host.sent()
  host.consensus.proposer.onRefuse('c', 5)
  host.consensus.evaluate()
  t.same(host.sent(), [], 'who was refused does not ask again at once')
  host.awake += 500
  host.consensus.evaluate()
  t.same(host.sent(), ['c propose 6'], 'and then in another epoch: a promise of the first may have been given')
})

tape('a coordinator goes on without a member that is connected and does not keep up', { timeout }, async (t) => {
  const host = new FakeHost()
  host.knownView = host.accepted = view(4, 'a')
  host.vow = { epoch: 4, to: 'a', members, cluster: 'k' }
  host.leads = true
  for (const id of 'bc') {
    host.consensus.onUp(id, 1)
    host.consensus.onStatus(id, host.status({ view: host.knownView }))
  }
  host.sent()
  host.consensus.evaluate()
  t.same(host.sent(), [], 'all is well')
  host.owe('c', 'ack', 1000)
  host.consensus.evaluate()
  t.same(host.sent(), ['b propose 5'])
  host.consensus.proposer.onPromise('b', host.promiseOf(5, { accepted: host.knownView }))
  host.consensus.proposer.onPromise('a', host.promiseOf(5, { accepted: host.knownView }))
  t.same(host.views()[0]?.live.map(({ id }) => id), ['a', 'b'])

  host.owe('bc', 'ack', 1000)
  host.consensus.proposer.onRefuse('b', 5)
  host.awake += 500
  host.hear('bc')
  host.sent()
  host.consensus.evaluate()
  t.same(host.sent(), [], 'but not where there is no majority that keeps up')
  t.equal(host.consensus.waitingFor, 'waiting for members that keep up')

  // b has promised an epoch that led to nothing, and cannot acknowledge what is of this one.
  host.sent()
  host.consensus.onStatus('b', host.status({ view: host.knownView, promised: 6 }))
  t.same(host.sent(), [], 'whoever asked for that promise gets time')
  host.awake += 1000
  host.hear('bc')
  host.consensus.evaluate()
  t.same(host.sent(), ['b propose 7', 'c propose 7'], 'a view that is needed anyway is proposed to all')
  for (const id of 'bca') host.consensus.proposer.onPromise(id, host.promiseOf(7, { accepted: host.knownView }))
  t.same(host.views()[0]?.live.map(({ id }) => id), ['a', 'b', 'c'])
})

tape('a coordinator goes on without a member that it cannot serve', { timeout }, async (t) => {
  for (const leaseFree of [false, true]) {
    const host = new FakeHost()
    host.minConsensus = leaseFree ? 2 : 1
    host.knownView = host.accepted = { ...view(4, 'a'), leaseFree }
    host.vow = { epoch: 4, to: 'a', members, cluster: 'k' }
    host.leads = true
    for (const id of 'bc') host.consensus.onUp(id, 1)
    for (const id of 'bc') host.consensus.onStatus(id, host.status({ view: host.knownView, minConsensus: host.minConsensus }))
    host.consensus.evaluate()
    t.same(host.sent(), [], 'all is well')
    host.lost = ['c']
    host.consensus.evaluate()
    t.same(host.sent(), leaseFree ? ['b propose 5', 'c propose 5'] : ['b propose 5'], 'a view that is free of leases needs all promises')
    const promise = host.promiseOf(5, { accepted: host.knownView, minConsensus: host.minConsensus })
    for (const id of leaseFree ? 'bca' : 'ba') host.consensus.proposer.onPromise(id, promise)
    const [next] = host.views()
    t.same([next?.live.map(({ id }) => id), next?.leaseFree], [['a', 'b'], false])
  }
})

tape('a coordinator that does not get on is replaced by those who miss the commits', { timeout }, async (t) => {
  const host = new FakeHost().connect('b', 'c')
  host.owe('b', 'commit', 2000)
  host.consensus.evaluate()
  t.same(host.sent(), ['c propose 5'], 'a, whose own part is done, proposes a view without b')
  const other = new FakeHost().connect('b', 'c')
  other.propose('c', 5, { without: ['b'] })
  t.same(other.sent(), ['c refuse 5'], 'who misses nothing does not agree')
  other.owe('b', 'commit', 2000)
  other.propose('c', 6, { without: ['b'] })
  other.disk.shift()?.()
  t.same(other.sent(), ['c promise 6'], 'else it does')
})
