import tape from 'tape'
import { Peers } from '../../../lib/core/members/peers.ts'
import { joiningOf, statusOf, viewOf } from '../../support/core-parts.ts'

const timeout = 30_000

/** 'b' is connected in its second start. */
function peers (): Peers {
  const made = new Peers()
  made.onUp('b', 2)
  made.onStatus('b', statusOf())
  return made
}

tape('who asks to join this cluster, and not the one before', { timeout }, async (t) => {
  const known = peers()
  const view = viewOf({ members: ['a'] })
  known.onStatus('b', statusOf({ view, joining: joiningOf() }))
  t.same(known.joiners(view).map(([id]) => id), ['b'])
  t.same(known.joiners({ ...view, cluster: 'heir' }), [])
  known.onStatus('b', statusOf({ view }))
  t.same(known.joiners(view), [])
})

tape('what a peer said in an earlier session is of the past', { timeout }, async (t) => {
  const known = peers()
  t.equal(known.status('b')?.promised, 1)
  known.onDown('b')
  t.equal(known.status('b'), null)
  known.onUp('b', 2)
  t.equal(known.status('b'), null)
})

tape('sessions and starts', { timeout }, async (t) => {
  const known = peers()
  t.ok(known.isUp('b'))
  t.ok(known.isUp('b', 2))
  t.notOk(known.isUp('b', 1))
  t.equal(known.start('b'), 2)
  known.onUp('a', 1)
  t.deepEqual(known.connected, ['a', 'b'], 'sorted')
  known.onDown('b')
  t.equal(known.start('b'), null)
  t.notOk(known.isUp('b', 2))
  t.deepEqual(known.connected, ['a'])
})

tape('two members are connected if both say so', { timeout }, async (t) => {
  const known = peers()
  known.onUp('c', 1)
  known.onStatus('b', statusOf({ connected: ['c', 'self'] }))
  known.onStatus('c', statusOf({ connected: ['self'] }))
  t.notOk(known.areConnected('b', 'c', 'self'))
  t.ok(known.areConnected('self', 'b', 'self'))
  known.onStatus('c', statusOf({ connected: ['b'] }))
  t.ok(known.areConnected('b', 'c', 'self'))
  t.notOk(known.areConnected('self', 'c', 'self'), 'c does not know of the session yet')

  const members = ['b', 'c', 'd', 'self']
  t.equal(known.reach('self', members, 'self'), 3)
  t.equal(known.reach('b', members, 'self'), 3)
  t.equal(known.reach('c', members, 'self'), 2)
  t.equal(known.reach('d', members, 'self'), 1, 'itself')
})
