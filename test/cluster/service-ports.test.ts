/** What the Kubernetes manifest of the example gives to users, and what it keeps from them. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { bundle } from '../support/cluster/compile.ts'

const timeout = 120_000

test('with MONITOR_PORT, users do not reach the monitor, and the probes do', { timeout }, async (t) => {
  const manifest = readFileSync('examples/service/kubernetes.yaml', 'utf8')
  const [, own] = /name: MONITOR_PORT, value: "(\d+)"/.exec(manifest) ?? []
  const probes = [...manifest.matchAll(/httpGet: \{ path: (\S+), port: (\d+) \}/g)]
  t.deepEqual(probes.map(([,, port]) => port), [own, own, own], 'the probes use it')
  t.deepEqual([...manifest.matchAll(/targetPort: (\d+)/g)].map(([, port]) => port === own), [false], 'the service for users does not')

  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-service-'))
  const [users, monitor] = (await freePorts(2)).map(String)
  const env = { ...process.env, HOST: '127.0.0.1', BIND: '127.0.0.1', NODES: `127.0.0.1:${users}`, PORT: users, MONITOR_PORT: monitor, DATA: directory }
  const child = spawn(process.execPath, [join(bundle({ main: 'examples/service/main.ts' }), 'main.js')], { env, stdio: ['ignore', 'ignore', 'inherit'] })
  const exit = once(child, 'exit')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await exit
    await rm(directory, { recursive: true })
  })
  const statusOf = async (port: string | undefined, path = ''): Promise<number> => (await fetch(`http://127.0.0.1:${port}${path}`)).status
  while (child.exitCode === null && await statusOf(monitor, '/readyz').catch(() => 0) !== 200) await delay(50)

  for (const [, path] of probes) t.equal(await statusOf(monitor, path), 200, path)
  t.deepEqual([await statusOf(monitor, '/monitor/status.json'), await statusOf(users, '/monitor/status.json')], [200, 404])
  child.kill('SIGTERM')
  t.deepEqual(await exit, [0, null], 'it ends on SIGTERM')
})
