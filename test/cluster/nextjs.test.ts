/** The files of examples/nextjs/README.md, as they are printed, in the real Next.js. Installs it at its first run. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdir, rename, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { DataNode } from '../support/recipes.ts'
import { application, dataNode, installOnce, patience, replaced } from '../support/recipes.ts'
import { defer, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const timeout = 900_000
const NEXT_VERSION = '16.5.3'
const REACT_VERSION = '19.3.1'
const path = 'examples/nextjs/README.md'
const page = manual(path)
const secret = /:(\w+)@/.exec(page.block('.env.local'))?.[1] as string

const files: Record<string, string> = {
  ...Object.fromEntries(readFileSync(path, 'utf8').match(/(?<=<!-- runs: )\S+/g)?.map(name => [name, page.block(name)]) ?? []),
  'app/db.js': replaced(page.block('app/db.js'), '_URL)', `_URL, { ${patience} })`),
  // Turns off the search for security advisories.
  'next.config.mjs': replaced(page.block('next.config.mjs'), '{', '{ experimental: { agentUpgrade: false },'),
  'app/layout.js': 'export default function Layout ({ children }) { return <html><body>{children}</body></html> }',
  // `next dev` asks the npm registry for its latest version, and has no setting against that.
  'offline.cjs': `
    const { fetch } = globalThis
    globalThis.fetch = async (target, options) => {
      const { hostname } = new URL(target.url ?? target)
      if (hostname !== '127.0.0.1' && hostname !== 'localhost') throw new Error('This test is offline')
      return await fetch(target, options)
    }`
}

/** An application with the files of the page. */
class NextApp {
  readonly #t: Test
  readonly #bin: string
  readonly #directory: string
  readonly #home: string
  #url = ''
  #output = ''

  private constructor (t: Test, bin: string, directory: string, home: string) {
    this.#t = t
    this.#bin = bin
    this.#directory = directory
    this.#home = home
  }

  static async create (t: Test): Promise<NextApp> {
    const packages = [`next@${NEXT_VERSION}`, `react@${REACT_VERSION}`, `react-dom@${REACT_VERSION}`]
    const folder = await installOnce(`next-${NEXT_VERSION}`, packages)
    const bin = join(folder, 'node_modules/next/dist/bin/next')
    const app = new NextApp(t, bin, await application(t, folder), await tempDirectory(t))
    for (const [name, text] of Object.entries(files)) if (name !== '.env.local') await app.save(name, text)
    return app
  }

  /** Atomic, so that the watcher never reads half a file. */
  async save (name: string, text: string): Promise<void> {
    const file = join(this.#directory, name)
    await mkdir(dirname(file), { recursive: true })
    await writeFile(`${file}.tmp`, text)
    await rename(`${file}.tmp`, file)
  }

  async build (): Promise<void> {
    const { exited } = this.#run(['build'])
    const [code] = await exited
    if (code !== 0) throw new Error(`next build has failed:\n${this.#output}`)
  }

  async serve (command: 'dev' | 'start', node: DataNode): Promise<void> {
    await this.save('.env.local', replaced(page.block('.env.local'), 'db1:3000,db2:3000,db3:3000', node.address))
    const [port] = await freePorts(1)
    const { hasEnded } = this.#run([command, '--hostname', '127.0.0.1', '--port', String(port)])
    await eventually(() => this.#output.includes('Ready in') || hasEnded(), timeout)
    if (hasEnded()) throw new Error(`next ${command} has ended:\n${this.#output}`)
    this.#url = `http://127.0.0.1:${port}`
  }

  async ask (method: string, route: string): Promise<string> {
    const response = await fetch(this.#url + route, { method, headers: { connection: 'close' } })
    const body = await response.text()
    if (!response.ok) throw new Error(`${method} ${route} gave ${response.status}: ${body.slice(0, 1000)}\n${this.#output}`)
    return body
  }

  #run (words: string[]): { exited: Promise<unknown[]>, hasEnded: () => boolean } {
    const env = {
      PATH: process.env['PATH'],
      // Turbopack takes no root that contains the home directory.
      HOME: this.#home,
      NODE_OPTIONS: `--require ${JSON.stringify(join(this.#directory, 'offline.cjs'))}`,
      NEXT_TELEMETRY_DISABLED: '1',
      NEXT_IGNORE_INCORRECT_LOCKFILE: '1'
    }
    // In a process group of its own, which includes the workers of Next.js.
    const child = spawn(process.execPath, [this.#bin, ...words], { cwd: this.#directory, env, detached: true })
    for (const stream of [child.stdout, child.stderr]) stream.on('data', data => { this.#output += data })
    const exited = once(child, 'close')
    const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null
    defer(this.#t, async () => {
      if (!hasEnded()) process.kill(-(child.pid as number), 'SIGKILL')
      await exited
    })
    return { exited, hasEnded }
  }
}

test('next dev: five saves leave one connection', { timeout }, async t => {
  const node = await dataNode(t, secret)
  const app = await NextApp.create(t)
  await app.serve('dev', node)
  t.equal(await app.ask('POST', '/like'), '1')
  t.match(await app.ask('GET', '/'), /Likes: 1</)

  for (let save = 1; save <= 5; save++) {
    // The write shows that the new text of the module has run.
    const mark = `\ndatabase().put('save', '${save}')\n`
    await app.save('app/db.js', files['app/db.js'] + mark)
    await eventually(async () => {
      await delay(200)
      await app.ask('GET', '/')
      return await node.db.get('save') === String(save)
    }, 180_000)
    t.equal(await app.ask('POST', '/like'), String(save + 1), `after save ${save}`)
  }
  const { clients, connections } = node.server.stats()
  t.deepEqual({ clients, connections }, { clients: 1, connections: 1 })
})

test('next build needs no cluster, and next start has one connection', { timeout }, async t => {
  const app = await NextApp.create(t)
  await app.build()
  const node = await dataNode(t, secret)
  await app.serve('start', node)
  t.match(await app.ask('GET', '/'), /Likes: 0</)
  t.equal(await app.ask('POST', '/like'), '1')
  t.match(await app.ask('GET', '/'), /Likes: 1</, 'the page is not static')
  t.equal(node.server.stats().connections, 1)
})
