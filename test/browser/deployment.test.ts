/** A page in Chromium behind Traefik, which answers 502 while a server is down, and 404 once it has no route. */
import { execFileSync, fork, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { build } from 'esbuild'
import test from 'tape'
import type { Test } from 'tape'
import { bundle } from '../support/cluster/compile.ts'
import { freeAddresses } from '../support/cluster/in-process.ts'
import { defer, eventually, manual, tempDirectory } from '../support/toolkit.ts'
import { startEngine } from './engines.ts'
import { openPage } from './remote.ts'

const timeout = 240_000

/** The manual's recipe for tokens. At each `change`, the page reads its copy, and notes anything but a whole one. */
const page = `
  import { BrowserLevel } from 'browser-level'
  import { mirror } from './lib/add-ons/live/client/index.ts'
  const harness = globalThis.harness = {
    errors: [],
    gaps: [],
    async open () {
      const [local, me] = [new BrowserLevel('notes'), { id: 'ann' }]
      let token = 'none'
      ${manual('docs/live.md').block('token').replace('/live/todos', '/live')}
      await copy.sync()
      const look = async () => {
        if (copy.error) harness.errors.push(copy.error.code + ': ' + copy.error.message)
        if (!copy.complete) return harness.gaps.push(copy.status)
        harness.shown = JSON.stringify(await copy.db.iterator().all())
      }
      copy.addEventListener('change', () => look().catch(error => harness.gaps.push(error.code)))
      await look()
      harness.copy = copy
    },
    stored: () => new BrowserLevel('notes').sublevel('live').keys().all()
  }
`

async function stop (child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode === null && child.signalCode === null && child.kill(signal)) await once(child, 'exit')
}

/** Resolves with a function that sets the ports of the servers. Without any, there is no route, as with containers. */
async function startTraefik (t: Test, program: string, port: number): Promise<(ports: number[]) => Promise<void>> {
  const directory = await tempDirectory(t)
  const routes = join(directory, 'routes')
  await mkdir(routes)
  const traefik = spawn(program, [
    '--global.checkNewVersion=false',
    '--global.sendAnonymousUsage=false',
    `--entryPoints.web.address=127.0.0.1:${port}`,
    `--providers.file.directory=${routes}`,
    '--providers.providersThrottleDuration=10ms'
  ], { cwd: directory, env: { HOME: directory }, stdio: 'ignore' })
  defer(t, () => stop(traefik, 'SIGKILL'))
  return async ports => {
    const servers = ports.map(port => ({ url: `http://127.0.0.1:${port}` }))
    const rule = ports.length > 0 ? 'PathPrefix(`/`)' : 'Path(`/another-application`)'
    const http = { routers: { site: { rule, service: 'site' } }, services: { site: { loadBalancer: { servers } } } }
    await writeFile(join(directory, 'draft'), JSON.stringify({ http }))
    await rename(join(directory, 'draft'), join(routes, 'site.yml'))
  }
}

test('a page stays open through a redeployment and the expiry of its token', { timeout }, async (t) => {
  const traefik = execFileSync(process.execPath, ['scripts/programs/install-traefik.js'], { encoding: 'utf8' }).trim()
  if (traefik === '') throw new Error('This test needs Traefik: set TRAEFIK, or install micromamba')
  const directory = await tempDirectory(t)
  const program = join(bundle({ server: 'test/browser/token-server.ts' }), 'server.js')
  const script = join(directory, 'page.js')
  await build({ stdin: { contents: page, resolveDir: process.cwd() }, bundle: true, outfile: script })
  const [front, ...peers] = await freeAddresses(4)
  const origin = `http://127.0.0.1:${front?.port}`
  const route = await startTraefik(t, traefik, Number(front?.port))

  let servers: ChildProcess[] = []
  defer(t, () => Promise.all(servers.map(server => stop(server, 'SIGKILL'))))
  const deploy = async (): Promise<number[]> => {
    servers = peers.map(({ port }, i) => {
      return fork(program, [JSON.stringify({ location: join(directory, String(i)), port, peers, script })], { execArgv: [] })
    })
    return await Promise.all(servers.map(async server => (await once(server, 'message'))[0] as number))
  }
  const call = (method: string, path: string, at = origin): Promise<string> => eventually(async () => {
    const response = await fetch(at + path, { method }).catch(() => null)
    const text = await response?.text()
    return response?.ok === true && (text || 'ok')
  })

  const browser = await startEngine(t)
  await deploy().then(route)
  await call('PUT', '/login')
  for (const key of ['ann/1', 'ann/2', 'bob/1']) await call('PUT', `/notes/${key}`)
  const tabs = await Promise.all([0, 1].map(() => openPage(browser, origin, error => { t.fail(error.stack) })))
  for (const tab of tabs) await tab.evaluate('harness.open()')
  const allReach = (condition: string): Promise<unknown> => Promise.all(tabs.map(tab => tab.waitForFunction(condition)))
  const inAll = (expression: string): Promise<unknown[]> => Promise.all(tabs.map(tab => tab.evaluate(expression)))
  /** Without a call of `sync()`: the copy has to get there by itself. */
  const follow = async (count: number, what: string): Promise<void> => {
    const notes = await call('GET', '/notes')
    await allReach(`harness.copy.status === 'live' && harness.shown === ${JSON.stringify(notes)}`)
    t.deepEqual([JSON.parse(notes).length, await inAll('harness.gaps')], [count, [[], []]], what)
  }
  await follow(2, 'both tabs have the range')

  await Promise.all(servers.map(server => stop(server, 'SIGTERM')))
  await allReach("harness.errors.some(error => error.startsWith('LEVEL_CONNECTION_LOST: The server answered 502'))")
  await route([])
  await allReach("harness.errors.some(error => error.startsWith('LEVEL_PROTOCOL_ERROR: The server answered 404'))")
  t.deepEqual(await inAll('harness.copy.db.keys().all()'), [['ann/1', 'ann/2'], ['ann/1', 'ann/2']], 'readable after 404')

  // The range changes, and the token expires, before the proxy knows of the new servers.
  const ports = await deploy()
  const behind = `http://127.0.0.1:${ports[0]}`
  await call('PUT', '/notes/ann/3', behind)
  await call('DELETE', '/notes/ann/1', behind)
  await call('POST', '/expire', behind)
  await route(ports)
  await follow(2, 'after the deployment they follow again, and were never emptied')

  await inAll('performance.clearResourceTimings()')
  await call('POST', '/expire')
  await eventually(async () => (await inAll(`performance.getEntriesByName('${origin}/token').length > 0`)).includes(true))
  await call('PUT', '/notes/ann/4')
  await follow(3, 'nor when a token expires while its stream is open')

  await call('DELETE', '/login')
  await call('POST', '/expire')
  await allReach("harness.copy.status === 'failed' && harness.copy.error.code === 'LEVEL_UNAUTHORIZED'")
  t.deepEqual(await inAll('harness.stored()'), [[], []], 'a logout empties the copy')
})
