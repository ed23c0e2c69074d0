/** The adapters below their real libraries, on three processes, one of which is killed. */
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { get } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { Settings } from '../support/adapters-process.ts'
import { bundle } from '../support/cluster/compile.ts'

const timeout = 240_000
const limit = 400
const apps = ['express', 'fastify'] as const
type App = typeof apps[number]

class Node {
  readonly #settings: Settings
  #child: ChildProcess | null = null
  output = ''

  constructor (settings: Settings) {
    this.#settings = settings
  }

  async start (program: string): Promise<void> {
    const child = this.#child = fork(program, [JSON.stringify(this.#settings)], { execArgv: [], silent: true })
    child.stderr?.on('data', text => { this.output += text })
    const [first] = await Promise.race([once(child, 'message'), once(child, 'close')])
    if (first !== 'ready') throw new Error(`A node has exited: ${this.output}`)
  }

  async kill (): Promise<void> {
    if (this.#child?.kill('SIGKILL') === true) await once(this.#child, 'exit')
    this.#child = null
  }

  async ask (path: string, app: App = 'express', cookie = ''): Promise<{ status: number, body: any, cookie: string }> {
    const request = get({ host: '127.0.0.1', port: this.#settings.ports[app], path, headers: { cookie }, agent: false })
    const [response] = await once(request, 'response') as [IncomingMessage]
    return { status: response.statusCode ?? 0, body: await json(response), cookie: response.headers['set-cookie']?.[0]?.split(';')[0] ?? '' }
  }

  /** Starts a request, and resolves once its session is loaded, with a function that lets it finish. */
  async hold (action: string, app: App, cookie: string): Promise<() => Promise<number>> {
    const answer = this.ask(`/session/${action}?hold`, app, cookie)
    while ((await this.ask('/state')).body.held === 0) await delay(10)
    return async () => {
      await this.ask('/release')
      return (await answer).status
    }
  }
}

test('sessions, a rate limit and a cache on three nodes', { timeout }, async (t) => {
  const program = join(bundle({ node: 'test/support/adapters-process.ts' }), 'node.js')
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-adapters-'))
  const ports = await freePorts(9)
  const nodes = [0, 1, 2].map(i => new Node({
    directory: join(directory, String(i)),
    peers: ports.slice(0, 3),
    ports: { node: ports[i]!, express: ports[3 + i]!, fastify: ports[6 + i]! },
    limit
  }))
  const [a, b, c] = nodes as [Node, Node, Node]
  t.teardown(async () => {
    for (const node of nodes) await node.kill()
    await rm(directory, { recursive: true, force: true })
  })
  await Promise.all(nodes.map(node => node.start(program)))
  const writes = async (): Promise<number[]> => await Promise.all(nodes.map(async node => (await node.ask('/state')).body.writes))
  const sessionOn = async (node: Node, app: App, cookie: string): Promise<unknown> => (await node.ask('/session/read', app, cookie)).body

  const cookies = { express: { ann: '', bob: '' }, fastify: { ann: '', bob: '' } }
  for (const app of apps) {
    const logIn = async (user: string, cookie = ''): Promise<string> => (await a.ask(`/session/login?user=${user}`, app, cookie)).cookie
    const first = await logIn('eve')
    const { ann, bob } = cookies[app] = { ann: await logIn('ann', first), bob: await logIn('bob') }
    t.deepEqual([await sessionOn(b, app, first), await sessionOn(b, app, ann)], [{}, { user: 'ann' }], `${app}: a login gives a new id`)
    t.deepEqual((await c.ask('/session/reload', app, ann)).body, { user: 'ann' }, `${app}: reload()`)

    const before = await writes()
    for (const node of [...nodes, ...nodes]) await sessionOn(node, app, ann)
    t.deepEqual(await writes(), before, `${app}: requests that only read write nothing`)

    const reading = await b.hold('read', app, ann)
    await a.ask('/session/add', app, ann)
    t.deepEqual([await reading(), await sessionOn(c, app, ann)], [200, { user: 'ann', cart: 1 }], `${app}: a slow reader undoes no change`)

    const slow = [await b.hold('add', app, bob), await c.hold('read', app, bob)]
    await a.ask('/session/logout', app, bob)
    for (const finish of slow) t.equal(await finish(), 200)
    t.deepEqual(await sessionOn(a, app, bob), {}, `${app}: requests in flight undo no logout`)
  }
  t.equal((await a.ask('/cache/x/before')).body, true)

  const hit = (count: number): Array<ReturnType<Node['ask']>> => Array.from({ length: count }, (_, i) => nodes[i % 3]!.ask('/limited'))
  const calm = await Promise.all(hit(300))
  t.deepEqual(calm.map(({ body }) => body).sort((x, y) => x - y), calm.map((_, i) => i + 1), 'each concurrent hit has its own count')

  const flying = hit(210)
  const settled = Promise.allSettled(flying)
  await Promise.any(flying)
  await a.kill()
  const answers = (await settled).flatMap(result => result.status === 'fulfilled' ? [result.value] : [])
  const counts = [...calm, ...answers].filter(({ status }) => status === 200).map(({ body }) => body as number)
  const lost = flying.length - answers.length
  t.deepEqual(new Set(answers.map(({ status }) => status)), new Set([200, 429]), 'the survivors answer all requests')
  t.equal(new Set(counts).size, counts.length, 'no count is given twice across the kill')
  t.ok(counts.length <= limit && counts.length >= limit - lost, `${counts.length} of ${limit} passed, and ${lost} died with their node`)

  t.deepEqual([(await b.ask('/cache/x')).body, (await c.ask('/cache/x/after')).body], ['before', true], 'the cache outlives the kill')
  for (const app of apps) await b.ask('/session/add', app, cookies[app].ann)
  await a.start(program)
  t.deepEqual([(await a.ask('/cache/x')).body, (await a.ask('/limited')).status], ['after', 429], 'the restarted node agrees')
  for (const app of apps) {
    const { ann, bob } = cookies[app]
    t.deepEqual([await sessionOn(a, app, ann), await sessionOn(a, app, bob)], [{ user: 'ann', cart: 2 }, {}], `${app}: also on sessions`)
  }
  t.doesNotMatch(nodes.map(({ output }) => output).join(), /ERR_ERL/, 'express-rate-limit has no complaint')

  await Promise.all([b.kill(), c.kill()])
  const [closed, open] = await Promise.all([a.ask('/closed'), a.ask('/open')])
  t.deepEqual([closed.status, open.status], [500, 200], 'without a quorum, passOnStoreError decides')
  t.match(closed.body, /^LEVEL_/)
})
