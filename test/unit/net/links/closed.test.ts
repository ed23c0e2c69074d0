import test from 'tape'
import { codes, ReplicatorError } from '../../../../lib/base/errors.ts'
import type { FakeSession } from './rig.ts'
import { noMemory, peer, setUp } from './rig.ts'

test('the core is told whether the other side has closed a connection', { timeout: 30_000 }, async (t) => {
  const { network, links, inputs } = setUp()
  links.start(noMemory)
  t.teardown(() => { links.stop() })

  network.lose(network.connect(peer('b')))
  t.same(inputs.at(-1), { type: 'down', peer: 'b', byPeer: true })

  const dropped = network.connect(peer('b'))
  links.disconnect('b', false)
  network.lose(dropped)
  t.same(inputs.at(-1), { type: 'down', peer: 'b', byPeer: false }, 'this node has')

  links.onClose(network.connect(peer('b')) as FakeSession, new ReplicatorError(codes.timeout, 'silent'))
  t.same(inputs.at(-1), { type: 'down', peer: 'b', byPeer: false }, 'it has timed out')
})
