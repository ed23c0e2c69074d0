import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { build } from 'esbuild'
import test from 'tape'
import type { Test } from 'tape'
import { bundle } from '../support/cluster/compile.ts'
import { freeAddresses } from '../support/cluster/in-process.ts'
import { eventually } from '../support/toolkit.ts'
import { canFreeze, INSECURE_HOST, startEngine } from './engines.ts'
import type { Browser, Tab } from './engines.ts'
import { openPage } from './remote.ts'

const timeout = 180_000
const host = '127.0.0.1'

/** At each `change`, it notes whose values it shows. */
const script = `
  import { BrowserLevel } from 'browser-level'
  import { mirror } from './lib/add-ons/live/client/index.ts'
  const owners = new Set()
  const harness = globalThis.harness = {
    owners: () => [...owners],
    async open (user) {
      const copy = harness.copy = await mirror(new BrowserLevel('notes'), '/live', { user })
      const look = async () => {
        harness.shown = await copy.db.iterator().all()
        for (const [, value] of harness.shown) owners.add(value.split('\\n')[0])
      }
      copy.addEventListener('change', () => look().catch(error => { if (copy.status !== 'failed') throw error }))
      await look()
      return [copy.complete, harness.shown.length]
    },
    async count () {
      const mutators = { async add (tx) { tx.put('count', String(Number(await tx.get('count') ?? 0) + 1)); await harness.stall?.() } }
      harness.copy = await mirror(new BrowserLevel('counts'), '/counts', { user: 'ann', mutators, timeoutMs: ${timeout} })
      await harness.copy.sync()
    },
    stored: () => new BrowserLevel('notes').sublevel('live').keys().all(),
    async call (method, path) {
      for (;;) {
        const response = await fetch(path, { method }).catch(() => null)
        if (response?.ok) return await response.text()
        await new Promise(resolve => setTimeout(resolve, 100))
      }
    }
  }
`

interface Site {
  readonly port: number
  /** The node of each open stream. */
  readonly streams: Map<object, number>
  /** While this is set, no page can open a stream. */
  isOffline: boolean
  start (node: number): Promise<void>
  kill (node: number): Promise<void>
}

/** Three nodes behind a load balancer, which also serves the page. */
async function startSite (t: Test): Promise<Site> {
  const program = join(bundle({ server: 'test/browser/live-server.ts' }), 'server.js')
  const { outputFiles } = await build({ stdin: { contents: script, resolveDir: process.cwd() }, bundle: true, write: false })
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  const peers = await freeAddresses(3)
  const [children, ports, streams] = [new Map<number, ChildProcess>(), new Map<number, number>(), new Map<object, number>()]
  const start = async (node: number): Promise<void> => {
    const child = fork(program, [JSON.stringify({ location: join(directory, String(node)), port: peers[node]?.port, peers })], { execArgv: [] })
    children.set(node, child)
    ports.set(node, (await once(child, 'message'))[0])
  }
  const kill = async (node: number): Promise<void> => {
    const child = children.get(node) as ChildProcess
    children.delete(node)
    ports.delete(node)
    if (child.kill('SIGKILL')) await once(child, 'exit')
  }
  let turn = 0
  const balancer = createServer((incoming, response) => {
    const { url: path, method, headers } = incoming
    if (path === '/') return response.setHeader('content-type', 'text/html').end('<script src="/page.js"></script>')
    if (path === '/page.js') return response.setHeader('content-type', 'text/javascript').end(outputFiles[0]?.text)
    if (path === '/live' && site.isOffline) return response.destroy()
    const [node, port] = [...ports][turn++ % ports.size] as [number, number]
    if (path === '/live') streams.set(response.on('close', () => streams.delete(response)), node)
    const forwarded = request({ host, port, path, method, headers, agent: false }, answer => {
      // pipeline() throws if the page has already hung up.
      if (response.destroyed) return answer.destroy()
      // A failure destroys the response, which is how the page learns of it.
      pipeline(answer, response.writeHead(answer.statusCode as number, answer.headers), () => {})
    }).on('error', () => response.destroy())
    incoming.pipe(forwarded)
  })
  t.teardown(async () => {
    balancer.close().closeAllConnections()
    await Promise.all([...children.keys()].map(kill))
    await rm(directory, { recursive: true, force: true })
  })
  await Promise.all([once(balancer.listen(0, host), 'listening'), ...[0, 1, 2].map(start)])
  const site: Site = { port: (balancer.address() as AddressInfo).port, streams, isOffline: false, start, kill }
  return site
}

test('two tenants see only their own notes while nodes are killed', { timeout }, async (t) => {
  const [site, browser] = await Promise.all([startSite(t), startEngine(t)])
  // Two hosts have separate cookies and storage, as two browsers do.
  const [first, second] = [host, 'localhost']
  const visit = (at: string): Promise<Tab> => openPage(browser, `http://${at}:${site.port}/`, error => { t.fail(error.stack) })
  const call = (page: Tab, method: string, path: string): Promise<string> => page.evaluate(`harness.call('${method}', '${path}')`)
  const open = (page: Tab, user: string): Promise<unknown> => page.evaluate(`harness.open('${user}')`)
  /** Without a call of `sync()`: the copy has to get there by itself. */
  const follows = async (page: Tab, user: string): Promise<void> => {
    const notes = await call(page, 'GET', '/notes')
    await page.waitForFunction(`harness.copy.status === 'live' && JSON.stringify(harness.shown) === ${JSON.stringify(notes)}`)
    t.deepEqual(await page.evaluate('harness.owners()'), [user], `${user} has the ${JSON.parse(notes).length} notes of the server, and never saw others`)
  }

  const [ann, annToo, bob] = await Promise.all([visit(first), visit(first), visit(second)])
  const tenants = [[ann, 'ann'], [bob, 'bob']] as const
  for (const [page, user] of tenants) {
    await call(page, 'POST', `/login/${user}`)
    await open(page, user)
  }
  await open(annToo, 'ann')
  let count = 0
  const write = (): Promise<unknown> => Promise.all(tenants.map(async ([page]) => {
    for (let i = 0; i < 8; i++) await call(page, i === 5 ? 'DELETE' : 'PUT', `/notes/${count++ % 23}`)
  }))
  const allFollow = async (): Promise<void> => { for (const [page, user] of [...tenants, [annToo, 'ann'] as const]) await follows(page, user) }
  await write()
  await allFollow()
  t.equal(site.streams.size, 2, 'the tabs of one browser share a stream')

  for (let round = 0; round < 2; round++) {
    const [node] = [...site.streams.values()] as [number]
    await Promise.all([write(), site.kill(node)])
    await allFollow()
    if (round === 0) await site.start(node)
  }

  await ann.close()
  await call(annToo, 'PUT', '/notes/own')
  t.match(await annToo.evaluate("harness.copy.sync().then(() => harness.copy.db.get('own'))") as string, /^ann\n/, 'the other tab takes over')
  await follows(annToo, 'ann')

  const before = await bob.evaluate('harness.shown.length')
  await bob.reload()
  site.isOffline = true
  t.deepEqual(await open(bob, 'bob'), [true, before], 'after a reload, the copy is there offline')
  site.isOffline = false
  await follows(bob, 'bob')

  const next = await visit(first)
  await call(next, 'POST', '/login/bob')
  site.isOffline = true
  t.deepEqual(await open(next, 'bob'), [false, 0], 'the next user of a browser starts empty, also offline')
  site.isOffline = false
  await follows(next, 'bob')
  t.deepEqual(await annToo.evaluate('[harness.copy.status, harness.owners()]'), ['failed', ['ann']], 'and the tab of the last one has ended')

  await call(bob, 'POST', '/logout')
  await bob.waitForFunction("harness.copy.error?.code === 'LEVEL_UNAUTHORIZED'")
  t.deepEqual(await bob.evaluate('harness.stored()'), [], 'a logout empties the copy')
  await follows(next, 'bob')

  const insecure = await visit(INSECURE_HOST)
  t.equal(await insecure.evaluate("harness.open('bob').catch(error => error.code)"), 'LEVEL_NOT_SUPPORTED')

  if (canFreeze) await freezeTabs(t, browser, `http://${host}:${site.port}/`)
})

/** The first tab has the connection, and the second is next in line. */
async function freezeTabs (t: Test, browser: Browser, url: string): Promise<void> {
  const open = async (): Promise<Tab> => {
    const tab = await openPage(browser, url, error => { t.fail(error.stack) })
    await tab.evaluate("harness.call('POST', '/login/ann').then(harness.count)")
    return tab
  }
  const [leader, next, visible] = [await open(), await open(), await open()]
  const counted = (tab: Tab, count: number): Promise<unknown> => eventually(async () => await tab.evaluate(`(async () =>
    harness.copy.status === 'live' && (await harness.copy.outbox()).pending.length === 0 && await harness.copy.db.get('count'))()`) === String(count))

  // It is frozen within a mutator, and so also has the lock of the outbox.
  await leader.evaluate(`new Promise(resolve => {
    harness.stall = () => new Promise(go => { harness.stall = null; document.addEventListener('resume', go); resolve() })
    harness.mutated = harness.copy.mutate('add')
  })`)
  const waitingTabs = () => visible.evaluate("navigator.locks.query().then(({ pending }) => pending.filter(({ name }) => name.endsWith('counts')).length)")
  await eventually(async () => await waitingTabs() === 2)
  await next.freeze()
  // That call returns before the tab has frozen. A lock that Chromium grants in between stays with the frozen tab.
  await eventually(async () => await waitingTabs() === 1)
  await leader.freeze()
  await visible.evaluate("harness.copy.mutate('add')")
  await counted(visible, 1)
  t.pass('the visible tab writes while the others are frozen')

  await leader.resume()
  await leader.evaluate('harness.mutated')
  for (const tab of [leader, visible]) await counted(tab, 2)
  t.pass('the mutation that a freeze has interrupted counts once')

  await visible.close()
  await leader.evaluate("harness.copy.mutate('add')")
  await counted(leader, 3)
  t.pass('a tab that has resumed takes the connection again')
}
