/** The monitor while members are replaced, and while others than members write. */
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import type { RequestListener, Server } from 'node:http'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { mock } from 'node:test'
import type { Test } from 'tape'
import test from 'tape'
import type { ReplicatorStats, TraceEvent } from '../../../../index.ts'
import { fetchFromMonitor } from '../../../../lib/add-ons/monitor/ask.ts'
import type { Status } from '../../../../lib/add-ons/monitor/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { mergedBetween } from '../../../../lib/add-ons/monitor/merged-writes.ts'
import type { Answer } from '../../../../lib/add-ons/monitor/others.ts'
import { OtherMonitors, readOthers, remarksOnAnswers } from '../../../../lib/add-ons/monitor/others.ts'
import { foldVacant } from '../../../../lib/add-ons/monitor/vacant-addresses.ts'
import { servedCluster } from '../../../support/served.ts'
import type { TestNode } from '../../../support/toolkit.ts'
import { cluster, defer, eventually } from '../../../support/toolkit.ts'

const timeout = 180_000

/** Servers on 127.0.0.2 and up. Their common port stays reserved, so a closed one refuses connections. */
async function loopback (t: Test): Promise<{ port: number, urlOf (n: number): string, listen (n: number, listener: RequestListener): Promise<Server> }> {
  const listen = async (n: number, listener: RequestListener, at = port): Promise<Server> => {
    const server = createServer(listener).listen(at, `127.0.0.${n + 1}`)
    defer(t, () => { server.close().closeAllConnections() })
    await once(server, 'listening')
    return server
  }
  const { port } = (await listen(0, () => {}, 0)).address() as AddressInfo
  return { port, urlOf: n => `http://127.0.0.${n + 1}:${port}/`, listen }
}

const statusAt = async (url: string): Promise<Status> => await fetchFromMonitor(new URL(url), 'status.json', timeout) as Status
const texts = (told: ReadonlyArray<{ text: string }>): string => told.map(({ text }) => text).join('\n')

test('after blue/green the page is green, and a member that is down still shows', { timeout }, async t => {
  const nodes = await cluster(t, { autopilot: { members: 3 } })
  const { urlOf, listen } = await loopback(t)
  const others = [1, 2, 3, 4, 5, 6].map(urlOf)
  const show = ({ port, replicator }: TestNode): Promise<Server> => listen(port, monitor(replicator, { others }))
  const green = (url: string): Promise<Status> => eventually(async () => {
    const status = await statusAt(url)
    return status.health === 'good' && status.nodes.length === 3 && status
  })
  const blueServers = await Promise.all(nodes.nodes.map(show))
  t.equal(texts((await green(urlOf(1))).remarks), `No member is at ${others.slice(3).join(', ')}`, 'before')

  const [d, e, f] = ['d', 'e', 'f'].map(name => nodes.start(name)) as [TestNode, TestNode, TestNode]
  await Promise.all([d, e, f].map(({ replicator }) => replicator.ready()))
  const [,, serverOfF] = await Promise.all([d, e, f].map(show))
  // It lists only blue.
  await listen(7, monitor(d.replicator, { others: others.slice(0, 3) }))
  await eventually(async () => (await statusAt(urlOf(7))).nodes.filter(({ url }) => url !== '').length === 3)
  await Promise.all(nodes.nodes.map(({ db }) => db.close()))
  for (const server of blueServers) server.close()
  await eventually(() => d.replicator.trace().some(event => event.event === 'error' && event.message.startsWith('Cannot connect')))

  const { remarks, events } = await green(urlOf(4))
  const note = `No member is at ${others.slice(0, 3).join(', ')}`
  t.equal(texts(remarks), note)
  t.doesNotMatch(texts(events), /Cannot connect/)
  t.equal(texts(events).match(/^Attempts to reach .* have failed/gm)?.length, 1)
  t.match(texts((await green(urlOf(7))).remarks), /^No member is at .*\. No monitor has reported on (e, f|f, e)$/, 'it says what it has not checked')

  serverOfF?.close()
  const silent = await statusAt(urlOf(4))
  t.equal(silent.health, 'fair', 'the monitor of a live member is down')
  t.ok(texts(silent.remarks).includes(`No response from the monitor at ${urlOf(6)}`))
})

test('a dead observer is a warning on a monitor that has never asked it, also after a restart', { timeout }, async t => {
  const nodes = await cluster(t, { store: 'disk' })
  const { urlOf, listen } = await loopback(t)
  const others = [2, 3, 4].map(urlOf)
  for (const { port, replicator } of [nodes.b, nodes.c]) await listen(port, monitor(replicator))
  let [a, show] = [nodes.a, monitor(nodes.a.replicator, { others })]
  await listen(1, (request, response) => { show(request, response) })
  const remarksWith = async (observers: number): Promise<string> => {
    await eventually(() => a.replicator.status === 'ready' && a.replicator.stats().live.length === 3 &&
      a.replicator.stats().peers.filter(({ observer }) => observer).length === observers)
    return texts((await statusAt(urlOf(1))).remarks)
  }
  const observe = (name: string): TestNode => nodes.start(name, { role: 'observer', minConsensus: undefined })

  const backup = observe('backup')
  t.match(await remarksWith(1), /^No member is at /m, 'no observer is missing')
  await backup.db.close()
  t.match(await remarksWith(0), /^No response from the monitor at /m)

  await a.db.close()
  a = nodes.start('a')
  show = monitor(a.replicator, { others })
  t.match(await remarksWith(0), /^No response from the monitor at /m, 'after a restart')
  observe('web')
  t.match(await remarksWith(1), /^No response from the monitor at /m, 'another observer does not stand in')
  await rm(backup.directory as string, { recursive: true })
  observe('backup')
  t.match(await remarksWith(2), /^No member is at /m, 'it is back, with a new id')
  t.equal(remarksOnAnswers([{ url: 'x', error: '', isSilent: true, last: peer('old') }] as Answer[], statsWith(), true)[0]?.health, 'good', 'a former member is told apart')
})

for (const sign of ['name', 'port', 'monitor']) {
  test(`an observer with only a ${sign} is missed, and a one-off observer is not`, { timeout }, async t => {
    const nodes = await cluster(t)
    const { urlOf, listen } = await loopback(t)
    for (const { port, replicator } of nodes.nodes) await listen(port, monitor(replicator, { others: [1, 2, 3, 4].map(urlOf) }))
    const { db, replicator } = nodes.a
    const isObserved = (): boolean => replicator.stats().peers.some(({ observer }) => observer)
    const visit = async (has: string): Promise<void> => {
      const name = has === 'name' ? 'web1' : undefined
      const address = has === 'port' ? {} : { host: undefined, port: undefined }
      const observer = nodes.start('observer', { role: 'observer', name, ...address })
      await observer.replicator.ready()
      await eventually(isObserved)
      if (has === 'monitor') monitor(observer.replicator)
      await observer.db.put('key', 'value')
      await observer.db.close()
    }
    const assertRemark = async (remark: RegExp): Promise<void> => {
      for (const isRestarted of [false, true]) {
        if (isRestarted) await db.close().then(() => db.open())
        await eventually(() => replicator.status === 'ready' && replicator.stats().live.length === 3 && !isObserved())
        t.match(texts((await statusAt(urlOf(1))).remarks), remark)
      }
    }

    await visit('nothing')
    await assertRemark(/^No member is at /m)
    await visit(sign)
    await visit('nothing')
    await assertRemark(/^No response from the monitor at /m)
  })
}

const peer = (id: string, more = {}): object => ({ id, name: id, connected: true, address: { host: id, port: 1 }, observer: false, ...more })
const statsWith = (more = {}): ReplicatorStats => ({
  id: 'a', cluster: 'ours', status: 'ready', role: 'member', consistency: 'strong', autopilot: null, witnesses: [], members: ['a', 'b'], live: ['a', 'b'], peers: [peer('b')], ...more
}) as unknown as ReplicatorStats

test('silence is a warning without evidence that no member is there', t => {
  const b = { url: 'b', self: { id: 'b', cluster: 'ours' } }
  const x = { url: 'x', error: 'refused', isSilent: true }
  const cases: Array<[what: string, health: string, answers: object[], stats?: object]> = [
    ['all members have answered', 'good', [b, x]],
    ['one has not', 'fair', [x]],
    ['a wrong answer', 'fair', [b, { ...x, isSilent: false }]],
    ['this node is cut off', 'fair', [b, x], { status: 'notready' }],
    ['autopilot lacks a member', 'fair', [b, x], { autopilot: { members: 3 } }],
    ['an observer was there', 'fair', [b, { ...x, last: peer('o', { observer: true }) }]],
    ['a former member was there', 'good', [{ ...x, last: peer('old') }]],
    ['a member was there', 'fair', [{ ...x, last: peer('b') }]],
    ['a member has its name', 'fair', [{ ...x, last: peer('old', { name: 'b' }) }]],
    ['a member has its address', 'fair', [{ ...x, last: peer('b', { id: 'old', name: 'old' }) }]],
    ['a member is missing', 'fair', [{ ...x, last: peer('old') }], { peers: [peer('b', { address: null })] }],
    ['another cluster', 'fair', [b, { url: 'x', self: { id: 'x', cluster: 'theirs' } }]],
    ['a monitor that tells no cluster', '', [b, { url: 'x', self: { id: 'x' } }]]
  ]
  for (const [what, health, answers, stats] of cases) {
    t.equal(remarksOnAnswers(answers as Answer[], statsWith(stats)).map(remark => remark.health).join(), health, what)
  }
  t.end()
})

test('only failed attempts that concern no member are folded', t => {
  const events = [
    ['LEVEL_CONNECTION_LOST', 'old:1'],
    ['LEVEL_TIMEOUT', 'old:1'],
    ['LEVEL_CONNECTION_LOST', 'blue:1'],
    ['LEVEL_CONNECTION_LOST', 'b:1'],
    ['LEVEL_CLUSTER_MISMATCH', 'old:1'],
    ['LEVEL_CONNECTION_LOST', undefined]
  ].map(([code, target], i) => ({ event: 'error', at: i + 1, code, message: '', target, count: 9, last: 100 }) as TraceEvent)
  t.deepEqual(foldVacant(events, statsWith()), {
    told: [{ at: 1, text: 'Attempts to reach blue:1, old:1 have failed, but no member is missing now' }], rest: events.slice(3)
  })
  t.deepEqual(foldVacant(events, statsWith({ peers: [peer('b', { connected: false })] })), { told: [], rest: events })
  t.end()
})

test('{host} stands for the hosts of the members, and nothing else is asked', { timeout }, async t => {
  const { port, urlOf, listen } = await loopback(t)
  const asked: string[] = []
  for (const n of [1, 2, 3]) {
    await listen(n, (request, response) => {
      asked.push(`${n} ${request.url}`)
      response.writeHead(n === 1 ? 401 : 502).end()
    })
  }
  const at = (host: string): object => ({ address: { host, port: 1 } })
  const peers = [peer('b', at('127.0.0.2')), peer('c', at('127.0.0.3')), peer('d', at('127.0.0.4/x?')), peer('o', { ...at('127.0.0.4'), observer: true })]
  const ask = (others: string[]): Promise<Answer[]> => new OtherMonitors(readOthers(others)).ask(statsWith({ members: ['a', 'b', 'c', 'd'], peers }), [])
  t.deepEqual(await ask([]), [])
  const answers = await ask([`http://{host}:${port}/m`, `${urlOf(1)}m`])
  t.deepEqual(asked.sort(), ['1 /m/node.json', '2 /m/node.json'])
  t.deepEqual(answers.map(answer => 'error' in answer && answer.isSilent), [false, true], 'a proxy without a server is silence')
})

test('writes of observers and clients count in the charts', { timeout }, async t => {
  const nodes = await servedCluster(t)
  const observer = nodes.start('o', { role: 'observer', minConsensus: undefined })
  const db = nodes.client()
  await observer.replicator.ready()
  await Promise.all([db.put('first', ''), observer.db.put('first', '')])
  const settle = (): Promise<unknown> => eventually(() => new Set(nodes.nodes.flatMap(({ replicator }) => [replicator.stats().committed, replicator.stats().end])).size === 1)
  await settle()
  const { urlOf, listen } = await loopback(t)
  mock.timers.enable({ apis: ['setInterval', 'Date'], now: Date.now() })
  defer(t, () => { mock.timers.reset() })
  const others = [1, 2, 3].map(urlOf)
  for (const { port, replicator } of nodes.nodes) await listen(port, monitor(replicator, { others }))
  const lastMoments = async (): Promise<Status['history']> => {
    await settle()
    mock.timers.tick(5000)
    const all = await eventually(async () => {
      const statuses = await Promise.all(others.map(statusAt))
      return statuses.every(status => status.nodes.every(({ self }) => self !== null)) && statuses
    })
    return all.flatMap(({ history }) => history.slice(-1))
  }
  const measured = (): number => nodes.nodes.reduce((sum, { replicator }) => sum + replicator.stats().latency.observerWrite.count, 0)
  // A change of the coordinator takes positions too.
  const rates = (moments: Status['history']): number[] => moments.map(({ writesPerSecond }) => 10 * Math.floor((writesPerSecond ?? 0) / 10))
  const keys = Array.from({ length: 100 }, (_, i) => `key ${i}`)

  const before = measured()
  await Promise.all(keys.map(key => observer.db.put(key, '')))
  const ofObserver = await lastMoments()
  t.deepEqual(rates(ofObserver), [20, 20, 20])
  t.equal(measured() - before, 100)
  t.ok(ofObserver.some(({ p99Ms }) => p99Ms !== null), 'the coordinator has their latency')

  const { committed } = nodes.a.replicator.stats()
  await Promise.all([...keys.map(key => db.put(key, '')), ...keys.map(() => db.increment('counter'))])
  const ofClient = await lastMoments()
  t.ok(nodes.a.replicator.stats().committed - committed < 150, 'the writes of a client share positions')
  t.deepEqual(rates(ofClient), [40, 40, 40])
  t.ok(ofClient.some(({ p99Ms }) => p99Ms !== null), 'its member has their latency')
  t.equal(measured() - before, 100, 'which are not those of an observer')
})

test('merged writes are spread over the time between two counts', t => {
  t.equal(mergedBetween([[10_000, 0], [5000, 100], [0, 300]], 7500, 2500), 150)
  t.equal(mergedBetween([[10_000, 500], [5000, 0], [5000, 0], [0, 10]], 10_000, 0), 10, 'a count that begins again')
  t.end()
})
