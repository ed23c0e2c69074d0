import tape from 'tape'
import { ALL_OTHERS } from '../../../lib/core/model/constants.ts'
import { ViewState } from '../../../lib/core/members/view-state.ts'
import type { CoreConfig, Recovered } from '../../../lib/core/model/config.ts'
import type { Effect } from '../../../lib/core/model/effects.ts'
import { successorClusterId } from '../../../lib/core/members/successor-cluster.ts'
import type { Host } from '../../../lib/core/model/host.ts'
import { firstSchema } from '../../../lib/core/model/level.ts'
import { noPromise } from '../../../lib/core/model/view.ts'
import { foundingOf, joiningOf, viewOf } from '../../support/core-parts.ts'

const timeout = 30_000

type Options = Partial<Pick<CoreConfig, 'minConsensus' | 'name' | 'witness' | 'mayFound' | 'founders' | 'cluster' | 'overwrite' | 'replaces' | 'schema'>>

/** Node a, with what was on its disk. */
function setUp (options: Options = {}, disk: Partial<Pick<Recovered, 'vow' | 'view' | 'accepted' | 'data' | 'applied'>> = {}): { viewState: ViewState, said: () => string[] } {
  const effects: Effect[] = []
  const host = { self: 'a', emit: (effect: Effect) => { effects.push(effect) } }
  const config = { minConsensus: null, name: '', witness: false, mayFound: true, founders: 0, cluster: '', overwrite: false, replaces: '', schema: firstSchema, ...options } as CoreConfig
  const recovered = { vow: noPromise, view: null, accepted: null, data: '', ...disk } as Recovered
  return {
    viewState: new ViewState(host as Host, config, recovered, 0, () => disk.applied === undefined),
    said: () => effects.splice(0).map(effect => effect.type === 'refused' ? `refused ${effect.why}` : effect.type)
  }
}

const ours = viewOf({ epoch: 4 })
const theirs = viewOf({ epoch: 4, members: ['b', 'c'] })

tape('who hears of a cluster without itself joins it, and begins with a copy', { timeout }, async (t) => {
  const { viewState, said } = setUp({ name: 'one', replaces: 'two' })
  t.equal(viewState.joining, null)
  t.same(viewState.founding, foundingOf({ name: 'one' }))
  t.ok(viewState.learn(theirs))
  t.same([viewState.knownView, viewState.joining, viewState.founding], [theirs, joiningOf({ name: 'one', replaces: 'two' }), null])
  t.ok(viewState.mustCopy && viewState.isBehind)
  t.ok(viewState.learn({ ...ours, epoch: 5 }), 'then it is in')
  t.same([viewState.joining, said()], [null, []])

  const witness = setUp({ witness: true })
  witness.viewState.learn(theirs)
  t.same([witness.viewState.joining, witness.viewState.mustCopy, witness.viewState.isBehind], [joiningOf({ witness: true }), false, false], 'a witness copies nothing')
  const again = setUp({}, { vow: { epoch: 4, to: '', members: ['b', 'c'], cluster: 'k' }, applied: 7 })
  again.viewState.learn(theirs)
  t.same([again.viewState.joining, again.viewState.mustCopy], [joiningOf(), false], 'nor does one again that has its copy already')
  const promised = setUp({}, { vow: { epoch: 5, to: 'b', members: ['b', 'c'], cluster: 'k' } })
  promised.viewState.learn(theirs)
  t.same([promised.viewState.joining, promised.viewState.mustCopy], [joiningOf(), false], 'nor does one that has promised: it had a copy, also if that was of nothing')
  const founder = setUp()
  founder.viewState.learn(ours)
  t.same([founder.viewState.joining, founder.viewState.mustCopy], [null, false], 'nor a founder')
})

tape('data of its own: only a person may throw them away', { timeout }, async (t) => {
  const proud = setUp({}, { data: '11' })
  t.notOk(proud.viewState.learn(theirs))
  t.same([proud.said(), proud.viewState.knownView], [['refused hasData'], null])
  t.ok(proud.viewState.learn(ours), 'a founder keeps them')
  const meek = setUp({ overwrite: true }, { data: '11' })
  t.ok(meek.viewState.learn(theirs))
  t.same([meek.said(), meek.viewState.mustCopy], [[], true])
  const witness = setUp({ overwrite: true, witness: true }, { data: '11' })
  t.notOk(witness.viewState.learn(theirs))
  t.same(witness.said(), ['refused hasData'], 'a witness has no use for any, and deletes nothing')
})

tape('which cluster: the one to which it is bound, or was told to join, or any', { timeout }, async (t) => {
  t.notOk(setUp({ cluster: 'other' }).viewState.learn(theirs), 'it was told to join another')
  t.notOk(setUp({ cluster: 'other' }).viewState.learn(ours), 'also if this one says that it is a member')
  t.ok(setUp({ cluster: 'k' }).viewState.learn(theirs))
  const bound = (cluster: string): ReturnType<typeof setUp> => setUp({ cluster: 'other' }, { vow: { epoch: 1, to: '', members: ['a', 'b'], cluster } })
  t.notOk(bound('x').viewState.learn(ours), 'it is bound to another')
  t.ok(bound('k').viewState.learn(theirs), 'it is bound to this one')
  t.equal(bound('k').viewState.cluster, 'k')

  const founder = { vow: { epoch: 1, to: 'x', members: ['a', 'x', 'y'], cluster: '' } }
  t.notOk(setUp({}, founder).viewState.learn(theirs), 'a founder that is bound to others')
  const free = { vow: { epoch: 1, to: 'b', members: ['a', 'b', 'x'], cluster: '' } }
  t.ok(setUp({}, free).viewState.learn(theirs), 'until one of them belongs to this cluster: then what it is bound to can never be founded')
  t.ok(setUp({}, founder).viewState.learn(ours), 'until they are its cluster')

  const member = setUp({}, { view: ours })
  t.notOk(member.viewState.learn(viewOf({ epoch: 5, cluster: 'x' })), 'a member follows no other cluster')
  t.notOk(member.viewState.learn(ours), 'nor what it knows')
  t.notOk(member.viewState.learn(viewOf({ epoch: 3 })), 'nor what was before')
  t.ok(member.viewState.learn(viewOf({ epoch: 5 })))
})

tape('a node founds nothing once it belongs to a cluster, or where it was told not to', { timeout }, async (t) => {
  t.same(setUp({ founders: 3, witness: true }, { data: '11' }).viewState.founding, foundingOf({ founders: 3, witness: true, data: '11' }))
  t.equal(setUp({ mayFound: false }).viewState.founding, null)
  t.same(setUp({ mayFound: false }, { vow: { epoch: 1, to: 'b', members: ['a', 'b'], cluster: '' } }).viewState.founding, foundingOf({ vowed: ['a', 'b'] }), 'bound is bound')
  t.equal(setUp({}, { vow: { epoch: 1, to: '', members: ['b', 'c'], cluster: 'k' } }).viewState.founding, null)
  t.equal(setUp({}, { view: ours }).viewState.founding, null)
})

tape('who was a member, and is none any more, was removed', { timeout }, async (t) => {
  const without = viewOf({ epoch: 6, members: ['b', 'c'] })
  const member = setUp()
  member.viewState.learn(ours)
  t.same([member.said(), member.viewState.removed], [[], false])
  t.ok(member.viewState.learn(without))
  t.same([member.said(), member.viewState.removed], [[], true], 'the others may need to hear of it from here')
  for (let i = 0; i < 2; i++) member.viewState.emitRemoved()
  t.same(member.said(), ['removed'], 'once')
  t.same([member.viewState.joining, member.viewState.isBehind], [null, false], 'it does not join again by itself')

  const restarted = setUp({}, { view: ours, vow: { epoch: 4, to: '', members: ['a', 'b', 'c'], cluster: 'k' } })
  restarted.viewState.learn(without)
  t.ok(restarted.viewState.removed, 'also after a restart')
})

tape('a role is for as long as the membership lasts', { timeout }, async (t) => {
  const withWitness = viewOf({ epoch: 4, witnesses: ['a'] })
  for (const [witness, view, said] of [[false, withWitness, ['refused role']], [true, withWitness, []], [true, ours, ['refused role']], [false, ours, []]] as const) {
    const node = setUp({ witness }, { vow: { epoch: 1, to: '', members: ['a'], cluster: 'k' } })
    node.viewState.learn(view)
    t.same(node.said(), said, `witness ${String(witness)}`)
  }
})

tape('a cluster of survivors is followed by those who were told so, and by nobody else', { timeout }, async (t) => {
  const next = viewOf({ epoch: 9, cluster: 'new', members: ['a', 'b'] })
  const member = setUp({}, { view: ours, vow: { epoch: 4, to: '', members: ['a', 'b', 'c'], cluster: 'k' } })
  t.notOk(member.viewState.learn(next))
  member.viewState.recovering = ['a', 'c']
  t.notOk(member.viewState.learn(next))
  t.equal(member.viewState.cluster, 'k')
  member.viewState.recovering = ['a', 'b']
  t.ok(member.viewState.learn(next))
  t.same(member.viewState.recovering, [], 'and that is that')

  // Restarted after its promise, before it has learned the view.
  const restarted = setUp({}, { view: ours, vow: { epoch: 9, to: 'b', members: ['a', 'b'], cluster: 'new' } })
  t.equal(restarted.viewState.cluster, '', 'it is of neither')
  t.ok(restarted.viewState.learn(next))
  t.equal(restarted.viewState.cluster, 'new')
})

tape('survivors are followed by whoever was no member', { timeout }, async (t) => {
  const old = '10'.repeat(16)
  const cluster = successorClusterId(old, '5')
  const next = viewOf({ epoch: 3, cluster, members: ['b'] })
  const vow = { epoch: 7, to: 'c', members: ['a', 'b', 'c'], cluster: old }
  const outsider = setUp({ replaces: 'c' }, { view: viewOf({ epoch: 4, cluster: old, members: ['b', 'c'] }), vow }).viewState
  t.notOk(outsider.learn(next), 'not at once')
  t.equal(outsider.successor, next)
  t.same(outsider.follow(next), { vow: { epoch: 3, to: '', members: ['b'], cluster }, accepted: next, view: next })
  t.same([outsider.knownView, outsider.cluster, outsider.successor], [next, cluster, null])
  t.same(outsider.joining, joiningOf(), 'beside them: the one whose place it was to take is gone')
  t.notOk(outsider.learn(viewOf({ epoch: 9, cluster: old, members: ['b', 'c'] })) || outsider.successor !== null, 'it does not go back')

  const restarted = setUp({ cluster: old }, { vow }).viewState
  restarted.learn(next)
  t.equal(restarted.successor, next, 'it was bound, and knows no view')
  t.ok(setUp({ cluster: old }).viewState.learn(next), 'one that is new, and was told to join the cluster before, just joins')
  const member = setUp({}, { view: viewOf({ epoch: 4, cluster: old }), vow }).viewState
  t.notOk(member.learn(next) || member.successor !== null, 'a member lives on')
  const removed = setUp({}, { view: viewOf({ epoch: 4, cluster: old }), vow }).viewState
  removed.learn(viewOf({ epoch: 5, cluster: old, members: ['b', 'c'] }))
  t.notOk(removed.learn(next) || removed.successor !== null, 'who was removed is gone')
})

tape('how many others: what it was told, or all that hold the data', { timeout }, async (t) => {
  const { viewState } = setUp()
  viewState.onPeers(['b', 'c'], 1)
  t.same([viewState.minConsensus, viewState.statedMinConsensus], [3, 3], 'as many as there are peers')
  viewState.learn(viewOf({ members: ['a', 'b', 'c', 'd'], witnesses: ['d'] }))
  t.same([viewState.minConsensus, viewState.statedMinConsensus], [2, ALL_OTHERS])
  const set = setUp({ minConsensus: 1 }, { view: ours })
  t.same([set.viewState.minConsensus, set.viewState.statedMinConsensus], [1, 1])
  const witness = setUp({ minConsensus: 1, witness: true })
  t.equal(witness.viewState.statedMinConsensus, 1, 'for founding, a witness counts')
  witness.viewState.learn(viewOf({ witnesses: ['a'] }))
  t.equal(witness.viewState.statedMinConsensus, ALL_OTHERS, 'then it asks for nothing')
})

tape('removals that are done are forgotten', { timeout }, async (t) => {
  const { viewState } = setUp({}, { view: ours })
  viewState.onRemove('b', false, true)
  viewState.onRemove('c', false, true)
  viewState.onRemove('c', true, true)
  t.same(viewState.removing, [{ id: 'b', force: false }, { id: 'c', force: true }], 'the last word counts')
  t.notOk(viewState.pruneRemovals())
  viewState.onRemove('b', false, false)
  t.same(viewState.removing, [{ id: 'c', force: true }])
  viewState.learn(viewOf({ epoch: 5, members: ['a', 'b'] }))
  t.ok(viewState.pruneRemovals())
  t.same(viewState.removing, [])
})
