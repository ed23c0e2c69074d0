/** The worker of examples/pm2/README.md, as it is printed, under PM2 and node:cluster. Installs PM2 at its first run. */
import cluster from 'node:cluster'
import type { Worker } from 'node:cluster'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { tryAcquire } from '../../lib/add-ons/lock/index.ts'
import type { DataNode } from '../support/recipes.ts'
import { application, dataNode, patience, pm2In, replaced } from '../support/recipes.ts'
import { defer, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const timeout = 600_000
const page = manual('examples/pm2/README.md')
const secret = 'the-secret-of-the-workers'
const urlOf = (node: DataNode): string => `quorum-level://:${secret}@${node.address}`

async function install (t: Test): Promise<{ script: string, port: number }> {
  const [script, [port]] = [join(await application(t), 'server.mjs'), await freePorts(1) as [number]]
  const recipe = replaced(page.block('worker'), '_URL)', `_URL, { ${patience} })`)
  await writeFile(script, replaced(recipe, '8080', String(port)))
  return { script, port }
}

function visit (port: number, agent: Agent): Promise<number> {
  return new Promise((resolve, reject) => {
    request({ host: '127.0.0.1', port, agent, signal: AbortSignal.timeout(60_000) }, response => {
      if (response.statusCode === 200) resolve(text(response).then(Number))
      else reject(new Error(`Status ${response.resume().statusCode}`))
    }).on('error', reject).end()
  })
}

/** Sends requests during `action`, on kept and on new connections, and repeats none. Each must count once. */
async function underLoad (t: Test, node: DataNode, port: number, action: () => Promise<unknown>): Promise<void> {
  const counts: number[] = []
  const failures: string[] = []
  const stop = new AbortController()
  const visitors = [true, true, true, true, false, false].map(async keepAlive => {
    const agent = new Agent({ keepAlive })
    while (!stop.signal.aborted) {
      await visit(port, agent).then(count => counts.push(count), error => failures.push(String(error)))
      await delay(10)
    }
    agent.destroy()
  })
  const someMore = async (): Promise<void> => {
    const goal = counts.length + 30
    await eventually(() => counts.length >= goal || failures.length > 0)
  }
  try {
    await someMore()
    await action()
    await someMore()
  } finally {
    stop.abort()
    await Promise.all(visitors)
  }
  t.deepEqual(failures, [], `none of ${counts.length} requests has failed`)
  t.deepEqual([new Set(counts).size, Number(await node.db.get('visits'))], [counts.length, counts.length], 'each counts once')
}

const runsTheJob = (node: DataNode, pids: readonly unknown[]): Promise<unknown> =>
  eventually(async () => pids.includes(Number(await node.db.get('heartbeat'))))

test('PM2 restarts a worker that cannot start, and reloads and stops the others cleanly', { timeout }, async t => {
  const node = await dataNode(t, 'not yet the secret of the workers')
  const { script, port } = await install(t)
  // PM2's sockets need a short path.
  const directory = await tempDirectory(t)
  const [exits, errors, preload] = ['exits', 'errors.log', 'exits.cjs'].map(name => join(directory, name)) as [string, string, string]
  const lines = async (file: string): Promise<string[]> => (await readFile(file, 'utf8')).split('\n').filter(Boolean)
  // PM2 reports the code 0 also for a process that a signal has killed.
  await writeFile(preload, `process.on('exit', code => require('fs').appendFileSync(${JSON.stringify(exits)}, code + '\\n'))`)
  await writeFile(exits, '')
  const [app] = JSON.parse(page.block('ecosystem')).apps
  const forTest = { script, node_args: ['--require', preload], error_file: errors, merge_logs: true, pmx: false, vizion: false }
  await writeFile(join(directory, 'ecosystem.json'), JSON.stringify({ apps: [{ ...app, ...forTest }] }))
  const pm2 = await pm2In(t, directory, { QUORUM_LEVEL_URL: urlOf(node) })
  const pids = async (): Promise<number[]> => (await pm2('pid', 'web')).trim().split('\n').map(Number)

  await pm2('start', 'ecosystem.json')
  await eventually(async () => (await lines(exits)).length > app.instances, 180_000)
  node.server.update([{ secret }])
  await eventually(() => node.server.stats().clients === app.instances, 180_000)
  t.deepEqual([...new Set(await lines(exits))], ['1'], 'workers with an unknown secret have exited, and were restarted')
  t.match(await readFile(errors, 'utf8'), /secret/, 'the log says why')
  const before = await pids()
  await runsTheJob(node, before)
  await Promise.all([writeFile(exits, ''), writeFile(errors, '')])

  await underLoad(t, node, port, () => pm2('reload', 'web'))
  const after = await pids()
  t.equal(new Set([...before, ...after]).size, 2 * app.instances, 'all workers are new')
  await runsTheJob(node, after)

  await pm2('stop', 'web')
  t.deepEqual(await lines(exits), Array(2 * app.instances).fill('0'), 'each worker has exited with 0')
  t.deepEqual(await lines(errors), [], 'and has logged no error')
  const lock = await tryAcquire(node.replicator, 'heartbeat')
  t.ok(lock, 'the lock of the job is free')
  await lock?.release()
})

test('node:cluster replaces its only worker under load', { timeout }, async t => {
  const node = await dataNode(t, secret)
  const { script, port } = await install(t)
  cluster.setupPrimary({ exec: script, execArgv: [], args: [] })
  async function start (): Promise<Worker> {
    const worker = cluster.fork({ QUORUM_LEVEL_URL: urlOf(node), NODE_OPTIONS: '' })
    defer(t, () => worker.process.kill('SIGKILL'))
    t.deepEqual((await Promise.race([once(worker, 'message'), once(worker, 'exit')]))[0], 'ready')
    return worker
  }
  async function stop (worker: Worker): Promise<void> {
    worker.process.kill('SIGINT')
    t.deepEqual(await once(worker, 'exit'), [0, null], 'the worker exits with 0')
  }

  let worker = await start()
  await runsTheJob(node, [worker.process.pid])
  await underLoad(t, node, port, async () => {
    const old = worker
    worker = await start()
    await stop(old)
  })
  await runsTheJob(node, [worker.process.pid])
  await stop(worker)
})
