import test from 'tape'
import { codes } from '../../../../lib/base/errors.ts'
import type { FakeSession } from './rig.ts'
import { noMemory, peer, setUp } from './rig.ts'

const timeout = 30_000

const first = peer('p', { start: 1, history: ['n1'] })
const second = peer('p', { start: 2, history: ['n2', 'n1'] })
const third = peer('p', { start: 3, history: ['n3', 'n2', 'n1'] })

/** A judge that has had a short session with the second start. */
function afterSecond (t: test.Test): ReturnType<typeof setUp> {
  const judge = setUp()
  judge.links.start(noMemory)
  t.teardown(() => { judge.links.stop() })
  judge.network.lose(judge.network.connect(second))
  return judge
}

test('admission: the delayed handshake of a dead start does not make a clone of its successor', { timeout }, async t => {
  const { network, sightings } = afterSecond(t)
  network.lose(network.connect(first))
  t.equal(network.handler.judge(second), null)
  t.equal(network.handler.judge(third), null)
  t.equal(sightings.get('p')?.start, 2)
})

test('admission: an earlier start that answers gets its place back from a clone', { timeout }, async t => {
  const { network, sightings } = afterSecond(t)
  const session = network.connect(first) as FakeSession
  t.equal(network.handler.judge(first), null, 'a connection that crosses this one is not refused as stale')
  for (const answer of session.pings) answer()
  network.lose(session)
  t.equal(network.handler.judge(second), codes.staleIdentity)
  t.equal(network.handler.judge(third), codes.staleIdentity)
  t.equal(sightings.get('p')?.start, 1)
})

test('admission: an earlier start is refused while the later one is connected', { timeout }, async t => {
  const { network } = afterSecond(t)
  network.connect(second)
  t.equal(network.handler.judge(first), codes.staleIdentity)
})
