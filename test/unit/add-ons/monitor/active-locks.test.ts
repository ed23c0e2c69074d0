import { once } from 'node:events'
import { mock } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { Test } from 'tape'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { acquire, runActive } from '../../../../lib/add-ons/lock/index.ts'
import type { Status } from '../../../../lib/add-ons/monitor/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { serve as serveClients } from '../../../../lib/add-ons/serve/index.ts'
import { requireKernel } from '../../../../lib/replicator/kernel/kernel.ts'
import { deskOf, serve, startNode, TOKEN, valuesOf } from '../../../support/admin.ts'
import { servedCluster } from '../../../support/served.ts'
import { cluster as threeNodes, defer, eventually } from '../../../support/toolkit.ts'

const timeout = 60_000

function compete (t: Test, db: Parameters<typeof runActive>[0], name: string) {
  const controller = new AbortController()
  const stop = () => { controller.abort() }
  const active = new Promise<void>(resolve => {
    runActive(db, name, async signal => {
      resolve()
      if (!signal.aborted) await once(signal, 'abort')
    }, { signal: controller.signal }).catch(error => { if (!controller.signal.aborted && error.code !== 'LEVEL_REPLICATOR_CLOSED') t.error(error) })
  })
  defer(t, stop)
  return { active, stop }
}

const textAt = async (address: string) => (await (await fetch(`http://${address}`)).text()).replace(/(<[^>]*>|\s)+/g, ' ')

test('the status page shows the active processes, and no name of a lock or client', { timeout }, async (t) => {
  const cluster = await servedCluster(t)
  const [a, b] = [cluster.nodes[0]!.replicator, cluster.nodes[1]!.replicator]
  const node = await serve(t, monitor(b, { adminToken: TOKEN }))
  const shows = (text: string) => eventually(async () => (await textAt(node)).includes(text), 20_000)
  await acquire(a, 'private-ordinary+')
  t.doesNotMatch(await textAt(node), /Active processes/, 'an ordinary lock is not shown')

  const first = compete(t, a, 'private-broker')
  await first.active
  compete(t, b, 'private-broker')
  await compete(t, cluster.client(), 'private-broker-2').active
  await shows(`Active processes ${a.stats().name} active 1 standby a client active no standby Each`)
  for (const path of ['/', '/status.json', '/node.json', '/metrics']) t.notOk(/private-|pid \d/.test(await textAt(node + path)), path)
  t.match((await (await deskOf(t)).run(`locks ${node}`)).stdout, /^client \(pid \d+ on [^+]+\) +0 +private-broker-2$/m)
  first.stop()
  await shows(`Active processes ${b.stats().name} active no standby`)
})

test('the locks of sublevels whose names have a slash are listed apart', { timeout }, async (t) => {
  const { a, board } = await threeNodes(t, { secret: 'the secret of the members' })
  const clients = ['apps/blog', 'apps/shop', 'apps/shop/eu'].map(sublevel => ({ sublevel, secret: `the secret of ${sublevel}` }))
  serveClients(a.replicator, { clients })
  const node = await serve(t, monitor(a.replicator, { adminToken: TOKEN }))
  for (const { secret } of clients) {
    const db = connect({ peers: [`127.0.0.1:${a.port}`], secret, transport: board.transport(0) })
    defer(t, () => db.close())
    await acquire(db, 'mail/out')
    await compete(t, db, 'broker').active
  }
  const listed = valuesOf(await (await deskOf(t)).run(`locks ${node} --json`))
  t.deepEqual(listed.map(({ name, waiting }) => [name, waiting]),
    clients.flatMap(({ sublevel }) => [[`!${sublevel}!broker`, 0], [`!${sublevel}!mail/out`, 0]]))
  t.deepEqual((await textAt(node)).match(/\S+ standbys?/g), Array(3).fill('no standby'))
})

test('the status page says when its list of locks is incomplete', { timeout }, async (t) => {
  const { replicator, node } = await startNode(t)
  await Promise.all(Array.from({ length: 101 }, (_, i) => compete(t, replicator, `lock ${i}`).active))
  const text = await textAt(node)
  t.deepEqual([text.match(/no standby/g)?.length, text.includes('too many locks')], [100, true])

  const { mock: reads } = mock.method(Object.getPrototypeOf(requireKernel(replicator).hidden), 'keys', async function * () {
    yield await new Promise<never>(() => {})
  })
  t.teardown(() => { reads.restore() })
  const pages = await Promise.all([textAt(node), textAt(node)])
  t.ok(pages.every(page => page.includes('The locks could not be read: timeout')), 'a hung read does not hold up the page')
  t.equal(reads.callCount(), 1)
})

test('a node without a majority warns that its holder may be stale', { timeout }, async (t) => {
  const { a, b, c } = await threeNodes(t, { minConsensus: 1 })
  await compete(t, a.replicator, 'broker').active
  const node = await serve(t, monitor(a.replicator))
  t.equal((await textAt(node)).match(/No details/g)?.length, 2, 'without the option others, two cards say why they are empty')
  await Promise.all([b.replicator.close(), c.replicator.close()])
  await eventually(async () => /writes are blocked.*This node may be out of date/.test(await textAt(node)), 20_000)
  t.match(await textAt(node), /last known holder.*standbys unknown/)
})

/** The gauge and the field of `/status.json`; the gauge is undefined if it is missing. */
async function activeAt (address: string): Promise<[number | undefined, unknown]> {
  const gauge = /^quorum_level_active_processes (\d+)$/m.exec(await (await fetch(`http://${address}/metrics`)).text())?.[1]
  const { activeProcesses } = await (await fetch(`http://${address}/status.json`)).json() as Status
  return [gauge === undefined ? undefined : Number(gauge), activeProcesses]
}

test('the gauge and /status.json follow the active process, and do not count a dead one', { timeout }, async (t) => {
  const { a, b, c, board } = await threeNodes(t, { minConsensus: 1, failureTimeoutMs: 1000 })
  const [onB, onC] = [await serve(t, monitor(b.replicator)), await serve(t, monitor(c.replicator))]
  async function shows (address: string, expected: unknown, message: string): Promise<void> {
    await eventually(async () => isDeepStrictEqual(await activeAt(address), expected), 20_000)
    t.pass(message)
  }
  await acquire(a.replicator, 'ordinary')
  await shows(onB, [0, []], 'an ordinary lock does not count')

  const first = compete(t, a.replicator, 'broker')
  await first.active
  const second = compete(t, c.replicator, 'broker')
  await shows(onB, [1, [{ holder: a.replicator.stats().id, standbys: 1 }]], 'one is active, and one waits')
  first.stop()
  await second.active
  await shows(onB, [1, [{ holder: c.replicator.stats().id, standbys: 0 }]], 'the standby has taken over')

  board.unplug(c.port)
  await shows(onB, [0, []], 'the last process is cut off')
  t.match(await textAt(onB), /last known holder/, 'although its ticket has not expired')
  await shows(onC, [undefined, null], 'its own node cannot tell')
})

test('a failed read of the locks is not reported as no active process', { timeout }, async (t) => {
  const { replicator, node } = await startNode(t)
  await eventually(async () => isDeepStrictEqual(await activeAt(node), [0, []]))
  const { mock: reads } = mock.method(Object.getPrototypeOf(requireKernel(replicator).hidden), 'keys', () => { throw new Error('failed') })
  t.teardown(() => { reads.restore() })
  t.same(await activeAt(node), [undefined, null])
})
