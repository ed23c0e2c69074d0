import { connect } from 'node:net'
import test from 'tape'
import { realEnvironment } from '../../../lib/base/env.ts'
import type { Address } from '../../../lib/net/network.ts'
import { closeAll, Node } from './node.ts'

test('network: a name that leads to this node may lead to another one later', { timeout: 10_000 }, async (t) => {
  const b = new Node('2')
  const there = await b.listen()
  /** Where the name leads; null: nowhere. */
  const routes: Array<Address | null> = []
  const a: Node = new Node('1', {
    env: { ...realEnvironment, setTimer: (fn, ms, keepsAlive) => realEnvironment.setTimer(fn, ms === 30_000 ? 10 : ms, keepsAlive) },
    transport () {
      const route = routes.shift()
      if (route == null) throw new Error('nobody is there')
      return connect(route.port, route.host)
    }
  })
  const here = await a.listen()
  routes.push(here, here, null, there)
  a.network.dial({ host: 'db', port: 1 })
  await a.session(b)
  const [own, other] = [a, b].map(({ identity }) => `resolve ${identity.id}`)
  t.same(a.log, [own, own, other, 'session 2'])
  t.same(a.errors, [], 'nobody hears of what failed meanwhile')
  await closeAll(a, b)
})

test('network: an address is dialled again while its former node is connected by another way', { timeout: 10_000 }, async (t) => {
  const [b, c] = [new Node('2'), new Node('3')]
  const [first, second] = [await b.listen(), await c.listen()]
  const routes = [first, null, first, second]
  const a = new Node('1', {
    env: { ...realEnvironment, setTimer: (fn, ms, keepsAlive) => realEnvironment.setTimer(fn, ms === 30_000 ? 10 : ms, keepsAlive) },
    transport () {
      const route = routes.shift()
      if (route == null) throw new Error('nobody is there')
      return connect(route.port, route.host)
    }
  })
  b.network.dial(await a.listen())
  await a.session(b)
  a.network.dial({ host: 'db', port: 1 })
  await a.session(c)
  const [former, next] = [b, c].map(({ identity }) => `resolve ${identity.id}`)
  t.same(a.log, ['session 2', former, former, next, 'session 3'], 'without reconnect events')
  t.same([a.errors, b.errors], [[], []], 'and without errors')
  await closeAll(a, b, c)
})
