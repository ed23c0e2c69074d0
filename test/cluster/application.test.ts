/** The application of docs/application.md, and that of docs/client.md. Their nodes are processes, on free ports. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import * as crypto from 'node:crypto'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import * as timers from 'node:timers/promises'
import * as util from 'node:util'
import express from 'express'
import session from 'express-session'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { z } from 'zod'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { httpStatusOf, Replicator } from '../../index.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { compileCommand } from '../support/cluster/compile.ts'
import { defer, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const timeout = 180_000
const page = manual('docs/application.md')
const patientConnect = (to: any) => typeof to === 'string' ? connect(to, { timeoutMs: 60_000 }) : connect({ ...to, timeoutMs: 60_000 })

const modules: Record<string, object> = {
  'node:assert/strict': { default: assert },
  'node:crypto': crypto,
  'node:timers/promises': timers,
  'node:util': util,
  express: { default: express },
  'express-session': { default: session },
  'memory-level': { MemoryLevel },
  'quorum-level': { httpStatusOf, Replicator },
  'quorum-level/client': { connect: patientConnect },
  'quorum-level/queue': { queue },
  'quorum-level/serve': { serve },
  'quorum-level/session': { SessionStore },
  'quorum-level/table': { table },
  zod: { z }
}

/** Runs a block with what it imports and with `given`, and returns the value of `result`. */
async function load (name: string, given: object, result: string, from = page): Promise<any> {
  const scope: Record<string, unknown> = {}
  for (const [, single, list, path = ''] of from.block(name).matchAll(/^import (?:(\w+)|\{ (.*) \}) from '(.*)'$/gm)) {
    const module: any = path.startsWith('./') ? await load(path.slice(2), {}, `{ ${list} }`) : modules[path] ?? given
    for (const [exported = '', local = exported] of (list ?? `default as ${single}`).split(', ').map(item => item.split(' as '))) {
      scope[local] = module[exported]
    }
  }
  return await from.run(name, { ...scope, ...given }, result)
}

/** A folder in which the shell blocks run, with free ports in place of the printed ones. */
async function project (t: Test) {
  const cwd = await tempDirectory(t)
  const printed = ['3000', '3001', '3002', '3003', '9000', '9001', '9002', '9003', '8080']
  const ports = await freePorts(printed.length)
  const local = (text: string): string => text
    .replaceAll('300$n', "$(echo 3001 3002 3003 | cut -d' ' -f$n)")
    .replaceAll('900$n', "$(echo 9001 9002 9003 | cut -d' ' -f$n)")
    .replace(/\b([39]00[0-3]|8080)\b/g, port => String(ports[printed.indexOf(port)]))

  const bin = join(cwd, 'node_modules/.bin')
  await mkdir(bin, { recursive: true })
  await writeFile(join(bin, 'quorum-level'), `#!/bin/sh\nexec '${process.execPath}' '${compileCommand()}' "$@"\n`, { mode: 0o755 })
  await writeFile(join(bin, 'npx'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 })
  const options = { cwd, env: { PATH: `${bin}${delimiter}${process.env.PATH}` } }
  const sh = async (script: string) => (await util.promisify(execFile)('sh', ['-ec', local(script)], options)).stdout
  const isReady = (port: string) => fetch(local(`http://127.0.0.1:${port}/readyz`)).then(({ ok }) => ok, () => false)

  /** Runs a script in a process group of its own, which ends with the test. */
  async function startNodes (script: string, monitors: string[]): Promise<void> {
    const child = spawn('sh', ['-c', `${local(script)}\nwait`], { ...options, detached: true, stdio: 'ignore' })
    const exited = once(child, 'exit')
    defer(t, async () => { process.kill(-child.pid!, 'SIGKILL'); await exited })
    for (const port of monitors) await eventually(() => isReady(port))
  }

  /** The URL that a block exports. */
  async function urlOf (block: string): Promise<string> {
    const url = await sh(`${block.replace('node main.mjs', '')}printf %s "$QUORUM_LEVEL_URL"`)
    return url.replace('?ca=', `?ca=${cwd}/`)
  }

  return { local, sh, startNodes, urlOf }
}

test('the test of the page passes without a cluster', { timeout }, async (t) => {
  const bodies: Array<(context: object) => Promise<void>> = []
  const testClient = await load('club.test.mjs', { test: (...args: never[]) => bodies.push(args.at(-1)!) }, 'testClient')
  const context = { after: (cleanup: () => unknown) => { defer(t, cleanup) } }
  t.equal(bodies.length, 1)
  await bodies[0]!(context)
  t.deepEqual(await testClient(context).keys().all(), [], 'each test has its own data')
})

test('docs/client.md: a client stores a row and runs a job, on the node for development', { timeout }, async (t) => {
  const { sh, startNodes, urlOf } = await project(t)
  await startNodes(`${page.block('one node').trim()} --port 3000 --monitor 9000 > node.log`, ['9000'])
  // At its first start, a node is ready a moment before it has made the clients' secret.
  await eventually(async () => (await sh('cat node.log')).includes('quorum-level-client-secret'))
  const sent: unknown[] = []
  const given = { process: { env: { QUORUM_LEVEL_URL: await urlOf(page.block('development')) } }, console: { log: (...words: string[]) => { sent.push(words.join(' ')) } } }
  const { db, users } = await load('application', given, '{ db, users }', manual('docs/client.md'))
  defer(t, () => db.close())
  t.deepEqual(await eventually(() => sent[0]), 'Mail to ann@example.org')
  t.equal((await users.find('byEmail', { eq: ['ann@example.org'] })).rows.length, 1)
})

test('docs/tls.md: a client reaches a node with its certificates, flags and URL', { timeout }, async (t) => {
  const { sh, startNodes, urlOf } = await project(t)
  const tls = manual('docs/tls.md')
  await sh(manual('docs/deploying.md').block('secrets') + tls.block('certificates'))
  const node = `${page.block('one node').trim()} --port 3000 --monitor 9000 --clients-file secrets/clients`
  await startNodes(`${node} ${tls.block('flags')}`, ['9000'])
  const db = patientConnect(await urlOf(tls.block('url').replace('db1,db2,db3', '127.0.0.1:3000')))
  defer(t, () => db.close())
  t.equal(await db.increment('visits'), 1)
})

test('the application answers as printed, on three nodes of which one is killed', { timeout }, async (t) => {
  const { local, sh, startNodes, urlOf } = await project(t)
  await startNodes(page.block('three nodes'), ['9001', '9002', '9003'])

  const lines: string[] = []
  let terminate = (): void => {}
  const env = { QUORUM_LEVEL_URL: await urlOf(page.block('production')), COOKIE_SECRET: 'signs the cookies', PORT: local('8080') }
  const { db } = await load('main.mjs', {
    process: { env, once: (_: string, listener: () => void) => { terminate = listener } },
    console: { log: (line: string) => lines.push(line) }
  }, '{ db }')
  defer(t, () => { terminate(); return once(db, 'closed') })

  // `status` exits with 1 while a stalled node is demoted, and the block then ends before the kill.
  t.match(await eventually(() => sh(page.block('kill')).catch(() => '')), /All 3 members are live/)
  const answers = await sh(page.block('requests'))
  const [, cursor = ''] = /"cursor":"(.*)"/.exec(answers) ?? []
  t.equal(answers, page.block('answers').replace('…', cursor))

  const get = (path: string) => fetch(`${local('http://127.0.0.1:8080')}${path}`)
  t.deepEqual(await (await get(`/users?after=${cursor}`)).json(), { names: ['Ann'] })
  t.deepEqual([(await get('/users?after=nonsense')).status, (await get('/me')).status], [400, 401])
  await eventually(() => new Set(lines).size === 3)
  t.deepEqual([...new Set(lines)].sort(), ['ann', 'bob', 'cyd'].map(name => `Welcome, ${name}@example.org`))
})
