/** A damaged table in a cluster that is deployed more often than a scrub takes: somebody has to hear of it. */
import type { ChildProcess } from 'node:child_process'
import { execFileSync, fork, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { Status } from '../../lib/add-ons/monitor/index.ts'
import { deskOf, TOKEN } from '../support/admin.ts'
import { bundle } from '../support/cluster/compile.ts'
import type { Settings } from '../support/cluster/monitored-node.ts'
import { runCommand } from '../support/run-command.ts'
import { eventually } from '../support/toolkit.ts'

const names = ['a', 'b', 'c']
const timeout = 300_000

test('a repair shows on the page, in status and in an alert, however often all nodes restart', { timeout }, async t => {
  let children: ChildProcess[] = []
  const stopAll = (signal: NodeJS.Signals): Promise<unknown> => Promise.all(children.splice(0).map(child =>
    child.exitCode === null && child.kill(signal) ? once(child, 'close') : null))
  t.teardown(async () => { await stopAll('SIGKILL') })
  const { folder, run } = await deskOf(t)
  const program = join(bundle({ node: 'test/support/cluster/monitored-node.ts' }), 'node.js')
  const ports = await freePorts(6)
  const monitors = ports.slice(3).map(port => `127.0.0.1:${port}`)
  const get = async (node: string, path: string): Promise<string> => await (await fetch(`http://${node}/${path}`)).text()
  const statusOf = (node: string): Promise<Status | null> => get(node, 'status.json').then(JSON.parse, () => null)
  const startAll = async (): Promise<void> => {
    const peers = ports.slice(0, 3).map(port => ({ host: '127.0.0.1', port }))
    children = peers.map((address, i) => {
      // At this pace, a comparison of the data takes over 20 s.
      const options = { name: names[i], ...address, peers, autopilot: { members: 3 }, scrubBytesPerSecond: 65_536 }
      const settings: Settings =
        { directory: join(folder, names[i] as string), monitorPort: ports[3 + i] as number, adminToken: TOKEN, options }
      return fork(program, [JSON.stringify(settings)], { execArgv: [], stdio: ['ignore', 'ignore', 'ignore', 'ipc'] })
    })
    for (const node of monitors) {
      while ((await statusOf(node))?.summary.text !== 'All 3 members are live') {
        if (children.length === 0 || children.some(({ exitCode }) => exitCode !== null)) throw new Error('A node has ended')
        await delay(100)
      }
    }
  }

  const seed = new ClassicLevel(join(folder, 'a'))
  await seed.batch(Array.from({ length: 20_000 }, (_, i) => ({ type: 'put' as const, key: `key${i}`, value: 'v' })))
  await seed.close()
  await startAll()
  await stopAll('SIGTERM')

  // An opening turns LevelDB's write-ahead log into a table.
  const directory = join(folder, 'b')
  const victim = new ClassicLevel(directory)
  await victim.open()
  await victim.close()
  const tables = await Promise.all((await readdir(directory)).filter(name => name.endsWith('.ldb'))
    .map(async name => ({ name, bytes: await readFile(join(directory, name)) })))
  const { name, bytes } = tables.reduce((a, b) => a.bytes.length > b.bytes.length ? a : b)
  await writeFile(join(directory, name), bytes.fill(0x55, bytes.length >> 1, (bytes.length >> 1) + 8))

  for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
    await startAll()
    await stopAll(signal)
  }
  await startAll()

  const remark = new RegExp(`b set damaged data aside at .* UTC\\. The store is damaged: .*${name}.*\\(LEVEL_CORRUPTION\\)`)
  for (const node of monitors) {
    await eventually(async () => (await statusOf(node))?.remarks.some(({ text }) => remark.test(text)))
    t.match(await get(node, ''), remark, 'the page of each member')
  }
  const [a = '', b = ''] = monitors
  const status = await runCommand(['status', a])
  t.match(status.stdout.replace(/\s+/g, ' '), remark)
  t.match((await run(`scrub ${a}`)).stdout, remark)

  const promtool = execFileSync(process.execPath, ['scripts/programs/install-promtool.js'], { encoding: 'utf8' }).trim()
  const assertAlerts = async (nodes: string[]): Promise<void> => {
    const samples = (await get(a, 'metrics')).matchAll(/^(quorum_level_\S+) (\S+)$/gm)
    const tests = [{
      interval: '1m',
      input_series: [...samples].map(([, series, value]) => ({ series, values: value })),
      promql_expr_test: [{
        expr: 'group by (node) (ALERTS{alertname="QuorumLevelDataSetAside", alertstate="firing"})',
        eval_time: '1m',
        exp_samples: nodes.map(node => ({ labels: `{node="${node}"}`, value: 1 }))
      }]
    }]
    await writeFile(join(folder, 'test.yml'), JSON.stringify({ rule_files: [resolve('docs/alerts.yml')], tests }))
    const { status, stdout, stderr } = spawnSync(promtool, ['test', 'rules', join(folder, 'test.yml')], { encoding: 'utf8' })
    t.equal(status, 0, `alerts for [${nodes.join()}]: ${stdout}${stderr}`)
  }
  await assertAlerts(['b'])

  t.match((await run(`scrub ${b} --acknowledge`)).stdout, /^Acknowledged 1 warning/)
  await eventually(async () => (await statusOf(a))?.remarks.every(({ text }) => !remark.test(text)))
  await assertAlerts([])
})
