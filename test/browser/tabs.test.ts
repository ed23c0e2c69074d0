import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { WebSocketServer } from 'ws'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { EventualReplicator } from '../../index.ts'
import { runBlock } from '../support/eventual-manual.ts'
import { startEngine } from './engines.ts'
import type { Tab } from './engines.ts'
import type { Configuration } from './page/open.ts'
import { inPage, inWorker, openMember, openPage } from './remote.ts'
import { startServers } from './servers.ts'
import { serveSite } from './site.ts'

const timeout = 120_000
const failureTimeoutMs = 2000

test('a page and its worker are two members over a MessagePort', { timeout }, async (t) => {
  const [url, browser] = await Promise.all([serveSite(t, 'esbuild'), startEngine(t)])
  const page = await openPage(browser, url, (error) => { t.fail(error.stack) })
  const configure = (name: string, peer: string): Configuration => ({
    store: 'memory',
    location: '',
    options: { name, host: name, port: 1, peers: [{ host: peer, port: 1 }] },
    isOnline: true
  })
  await openMember(page, configure('page', 'worker'))
  await page.evaluate((configuration) => harness.openInWorker(configuration), configure('worker', 'page'))
  const [one, other] = [inPage(page), inWorker(page)]

  await one.put('a', '1')
  t.equal(await other.get('a'), '1')
  const large = 'x'.repeat(3_000_000)
  await other.put('b', large)
  t.equal(await one.get('b'), large)
  await Promise.all([one, other].map(async (each, i) => {
    for (let n = 0; n < 100; n++) await each.put(`key ${n % 10}`, `${i} ${n}`)
  }))
  t.deepEqual(await one.entries(), await other.entries(), 'both have the same')
  t.equal((await one.stats()).members.length, 2)
})

test('two tabs and a server: one tab may be closed, and come back', { timeout }, async (t) => {
  const [url, browser, [server]] = await Promise.all([serveSite(t, 'esbuild'), startEngine(t), startServers(t, ['server'], { failureTimeoutMs })])
  if (server === undefined) throw new Error('There is no server')
  const open = async (name: string, other: string): Promise<Tab> => {
    const page = await openPage(browser, url, (error) => { t.fail(error.stack) })
    await page.evaluate((name) => { harness.joinTabs(name) }, name)
    await openMember(page, {
      store: 'indexeddb',
      location: name,
      options: { name, host: name, port: 1, peers: [server.address, { host: other, port: 1 }], minConsensus: 1, failureTimeoutMs },
      isOnline: true
    })
    return page
  }

  const [left, right] = await Promise.all([open('left', 'right'), open('right', 'left')])
  const [one, other] = [inPage(left), inPage(right)]
  await Promise.all([one.ready(), other.ready()])
  await one.put('a', '1')
  await other.put('b', '2')
  t.deepEqual([await other.get('a'), await one.get('b'), await server.member.get('b')], ['1', '2', '2'])
  const { members, peers } = await one.stats()
  t.equal(members.length, 3)
  t.deepEqual(peers.map(({ name, connected }) => [name, connected]).sort(), [['right', true], ['server', true]], 'each is connected with both others')

  await right.close()
  await one.put('c', '3')
  t.equal(await server.member.get('c'), '3', 'writes go on without it')
  const again = inPage(await open('right', 'left'))
  t.deepEqual([await again.get('b'), await again.get('c')], ['2', '3'], 'and it catches up when it is back')
  t.equal((await again.stats()).start, 2)
})

test('docs/exchange.md: a page writes offline, is reloaded, and converges; a second tab has to wait', { timeout }, async (t) => {
  type Node = EventualReplicator<MemoryLevel<string, string>>
  const [url, browser, [port = 0]] = await Promise.all([serveSite(t, 'esbuild'), startEngine(t), freePorts(1)])
  const secret = 'sixteen-or-more-bytes'
  const open = (): Promise<Tab> => openPage(browser, `${url}offline.html?port=${port}&secret=${secret}`, (error) => { t.fail(error.stack) })
  const inTab = async <Result>(page: Tab, fn: (r: Node) => Promise<Result>): Promise<Result> => {
    await page.waitForFunction("'harness' in globalThis")
    return await page.evaluate<Result>(`(${fn})(harness)`)
  }

  const page = await open()
  await inTab(page, async ({ db, exchange }) => {
    // Waits for the first step, and for no peer. After a reload before that, the writes would be adopted, with time 0.
    await exchange.accept()
    await db.batch(Array.from({ length: 200 }, (_, i) => ({ type: 'put', key: `note ${i}`, value: `${i}` })))
    await db.del('note 0')
    await db.put('title', 'of the page')
  })
  await page.reload()
  t.deepEqual(await inTab(page, ({ db }) => db.getMany(['note 0', 'note 1', 'title'])), [undefined, '1', 'of the page'])

  const second = await open()
  const refusal = await inTab(second, r => r.ready().then(() => 'ready', error => `${error.code} ${error.message}`))
  t.match(refusal, /^LEVEL_ALREADY_WRAPPED Another tab/)

  const db = new MemoryLevel<string, string>()
  await db.batch([{ type: 'put', key: 'news', value: 'of the server' }, { type: 'put', key: 'title', value: 'older' }])
  const { r, server } = await runBlock<{ r: Node, server: WebSocketServer }>('server', port, { db, secret, host: '127.0.0.1' }, 'r, server')
  t.teardown(async () => {
    await db.close()
    server.close()
  })
  let areTabsClosing = false
  r.on('error', (error) => {
    // Firefox aborts or refuses the reads of a tab that it closes, which may still tell the server so.
    const isFailedRead = /cannot send here( \(LEVEL_STORE_FAILED\)|: .* on a closed database)/.test(error.message)
    if (!areTabsClosing || !isFailedRead) t.fail(error.stack)
  })
  const entries = await inTab(page, async ({ db, exchange }) => {
    // IndexedDB has no snapshots, so these race with the export.
    await Promise.all([exchange.flush(), (async () => { for (let i = 1; i <= 20; i++) await db.put(`note ${i}`, 'edited') })()])
    await exchange.flush()
    return await db.iterator().all()
  })
  t.deepEqual(await db.iterator().all(), entries, 'both have the same')
  t.deepEqual([entries.length, ...await db.getMany(['news', 'note 20', 'title'])], [201, 'of the server', 'edited', 'of the page'])

  areTabsClosing = true
  await page.close()
  await db.del('news')
  const later = await inTab(second, async ({ db, exchange }) => {
    await db.open()
    await db.put('tab', 'second')
    await exchange.flush()
    return await db.getMany(['news', 'title'])
  })
  t.deepEqual([...later, await db.get('tab')], [undefined, 'of the page', 'second'], 'the second tab takes over')
})
