/** The command lines of the recipes in `examples/data-nodes`, with other paths and on loopback addresses. */
import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdir, rename, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { compileCommand } from '../support/cluster/compile.ts'
import { commandPath, fill, site, Started } from '../support/program/machines.ts'
import { testIf } from '../support/conditional-test.ts'
import { defer, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const page = manual('docs/tls.md')
const [serveUnit = '', runUnit = '', compose = '', restore = ''] =
  ['quorum-level.service', 'quorum-level-run.service', 'compose.yaml', 'restore.yaml'].map(name => readFileSync(join('examples/data-nodes', name), 'utf8'))

/** The items of a YAML list that has one on each line. */
function listOf (yaml: string, key: string): string[] {
  return new RegExp(`${key}:\\n((?: +- .*\\n)+)`).exec(yaml)![1]!.trim().split('\n').map(line => line.trim().slice(2))
}

/** As systemd does: a variable in braces is one word, and one without is split. */
function execStart (unit: string, variables: Record<string, string>): string[] {
  const [, ...words] = /^ExecStart=(.*)$/m.exec(unit.replaceAll('\\\n', ''))![1]!.split(/\s+/)
  return words.flatMap(word => word.startsWith('$')
    ? word.includes('{') ? [variables[word.slice(2, -1)] ?? ''] : variables[word.slice(1)]?.split(' ') ?? []
    : [word])
}

test('a cluster of the Compose file is restored by the pod, and started by the unit', { timeout: 300_000 }, async (t) => {
  const cwd = await tempDirectory(t)
  const [port, monitorPort] = await freePorts(2)
  const hosts = ['127.0.0.1', '127.0.0.2', '127.0.0.3']
  const peers = hosts.map(host => `${host}:${port}`)
  await mkdir(join(cwd, 'bin'))
  await writeFile(join(cwd, 'bin/quorum-level'), `#!/bin/sh\nexec '${process.execPath}' '${compileCommand()}' "$@"\n`, { mode: 0o755 })
  const options = { cwd, env: { PATH: `${join(cwd, 'bin')}${delimiter}${process.env.PATH}` } }
  const run = (command: string, ...words: string[]) => promisify(execFile)(command, words, options)
  const local = (word: string, volume: string): string => word
    .replace(/^\/data|^\/var\/lib\/quorum-level/, volume)
    .replace(/(^|=)(\/secrets|\/etc\/quorum-level)/, '$1secrets')
    .replace(/db(\d):3000/g, (peer, i) => peers[i - 1]!)
    .replace('s3://BUCKET/PREFIX', 'backup')

  /** Resolves with a function that stops the nodes, and gives their exit codes and the events of their logs. */
  async function startCluster (words: string[], volumes: string) {
    const nodes = hosts.map((host, i) => {
      const place = [`--name=db${i + 1}`, `--bind=${host}`, `--port=${port}`, `--monitor=${monitorPort}`, '--tls-servername=db1']
      const child = spawn('quorum-level', [...words.map(word => local(word, `${volumes}${i + 1}`)), ...place], options)
      const node = { child, stdout: '', stderr: '', exited: once(child, 'close') }
      for (const name of ['stdout', 'stderr'] as const) child[name].on('data', data => { node[name] += data })
      defer(t, async () => { child.kill('SIGKILL'); await node.exited })
      return node
    })
    await eventually(() => nodes.every(({ child, stdout, stderr }) => {
      if (child.exitCode !== null) throw new Error(stderr)
      return stdout !== ''
    }), 120_000)
    return async () => {
      for (const { child } of nodes) child.kill()
      const codes = (await Promise.all(nodes.map(({ exited }) => exited))).map(([code]) => code)
      return { codes, events: nodes.flatMap(({ stderr }) => stderr.trim().split('\n').map(line => JSON.parse(line).event)) }
    }
  }
  function client () {
    const tls = { caFile: join(cwd, 'secrets/ca.crt'), servername: 'db2' }
    const db = connect({ peers, secret: readFileSync(join(cwd, 'secrets/clients')), tls, timeoutMs: 60_000 })
    defer(t, () => db.close())
    return db
  }

  await run('sh', '-ec', manual('docs/deploying.md').block('secrets') + page.block('certificates'))
  t.match((await run('openssl', 'verify', '-x509_strict', '-CAfile', 'secrets/ca.crt', 'secrets/tls.crt')).stdout, /OK/)
  const admin = page.block('admin').replace('npx ', '').replace('db1:9000', `${hosts[0]}:${monitorPort}`)
  const greeting = async () => (await run('sh', '-ec', `${admin.replace('members', 'get').trim()} greeting`)).stdout
  const check = /test: \[CMD, node, -e, "(.*)"\]/.exec(compose)![1]!.replace('9000', String(monitorPort))
  const isHealthy = (): Promise<boolean> => run(process.execPath, '-e', check).then(() => true, () => false)
  t.notOk(await isHealthy())
  let stop = await startCluster([...listOf(compose, 'command'), '--archive=backup'], 'compose')
  t.ok(await eventually(isHealthy))
  await client().put('greeting', 'hello')
  t.match(await greeting(), /hello/, 'the nodes of Compose take the admin token')
  const restoring = [/command: \[sh, -c, '(.*)', sh\]/.exec(restore)![1]!, 'sh', ...listOf(restore, 'args').map(word => local(word, 'unit1'))]
  const archiveOf = async (host: string) => JSON.parse((await run(
    'curl', '-sS', '--cacert', 'secrets/ca.crt', '--resolve', `db3:${monitorPort}:${host}`, `https://db3:${monitorPort}/node.json`
  )).stdout).archive
  await eventually(async () => (await Promise.all(hosts.map(archiveOf))).some(({ running, behindEntries }) => running && behindEntries === 0))
  await stop()

  await run('sh', '-c', ...restoring)
  const refusal = await run('quorum-level', ...execStart(serveUnit, {}).map(word => local(word, 'unit1'))).catch(error => error)
  t.match(JSON.parse(refusal.stderr).message, /peers is empty/, 'without PEERS, the unit founds no cluster of one')
  stop = await startCluster(execStart(serveUnit, { PEERS: 'db1:3000,db2:3000,db3:3000' }), 'unit')
  t.equal(await client().get('greeting'), 'hello')
  t.match(await greeting(), /hello/, 'those of the unit, too')
  const { codes, events } = await stop()
  t.deepEqual([codes, events.includes('readable-directory')], [[0, 0, 0], false])
})

test("the unit of run keeps the program's data and last write through a restart and a kill", { timeout: 600_000 }, async (t) => {
  const { folder, peers, machines } = await site(t)
  const deploying = manual('docs/deploying.md')
  const local = (word: string, i: number): string => word
    .replace(/^\/var\/lib\/quorum-level/, machines[i]!.directory)
    .replace(/^\/srv\/app/, machines[i]!.home)
    .replace(/^\/etc\/quorum-level/, join(folder, 'secrets'))
    .replace(/db(\d):3100/g, (peer, n) => peers[n - 1]!)
  const launch = (words: string[], i: number, env = {}): Started => new Started(
    t, [process.execPath, commandPath(), ...words.map(word => local(word, i))], local(/^WorkingDirectory=(.*)/m.exec(runUnit)![1]!, i), env
  )
  await promisify(execFile)('sh', ['-ec', deploying.block('secrets') + page.block('certificates')], { cwd: folder })
  for (const machine of machines) {
    await rename(join(machine.install(`const db = new ClassicLevel('data')
      console.log('found', await db.get('k'))
      process.once('SIGTERM', () => db.put('k', 'the last write').then(() => process.exit()))
      await db.put('k', 'a write')
      console.log('written')
      stay()`).home, 'app.mjs'), join(machine.home, 'server.mjs'))
  }
  await fill(join(machines[0].home, 'data'), { k: 'old' })
  const adoption = launch([...deploying.block('run-adopt').trim().split('/quorum-level ').at(-1)!.split(' '), '--name=db1'], 0)
  t.equal(await adoption.exited, 0)
  const lines = deploying.block('run-environment').replace(/=ID$/m, `=${/--cluster (\w+)/.exec(adoption.stdout)![1]}`).replace(/=FOLDER$/m, '=off').trim().split('\n')
  const variables = Object.fromEntries(lines.map(line => line.split(/=(.*)/)))
  const start = (i: number, env = variables): Started => {
    const [, port] = peers[i]!.split(':')
    const OPTIONS = `${env.OPTIONS} --name=db${i + 1} --bind=127.0.0.1 --port=${port} --monitor=${machines[i]!.monitor}`
    return launch(execStart(runUnit, { ...env, OPTIONS }), i, env)
  }
  t.equal(await start(1, { OPTIONS: variables.OPTIONS, PROGRAM: variables.PROGRAM, QUORUM_LEVEL_ARCHIVE: 'off' }).exited, 2, 'without PEERS, an empty machine founds no cluster')

  const units = [0, 1, 2].map(i => start(i))
  /** Resolves when all nodes are ready, with the machine that runs the program, and the value that it has found. */
  async function active (): Promise<[number, string]> {
    for (const unit of units) await unit.until(() => unit.events('serving')[0])
    const unit = await eventually(() => units.find(({ stdout }) => stdout.includes('written')), 120_000)
    return [units.indexOf(unit), /found (.*)/.exec(unit.stdout)![1]!]
  }
  const [first, adopted] = await active()
  t.equal(adopted, 'old')
  t.match(runUnit, /^KillMode=mixed$/m, 'only the main process gets the signal')
  t.equal(await units[first]!.stop(), 0)
  units[first] = start(first)
  const [second, afterRestart] = await active()
  t.equal(afterRestart, 'the last write')
  await units[second]!.kill()
  units[second] = start(second)
  t.equal((await active())[1], 'a write')
})

testIf(spawnSync('systemd-analyze', ['--version']).status === 0, 'systemd-analyze')('systemd accepts every line of the units', { timeout: 120_000 }, async (t) => {
  const file = join(await tempDirectory(t), 'recipe.service')
  for (const unit of [serveUnit, runUnit]) {
    await writeFile(file, unit.replace(/^ExecStart=\S+/m, `ExecStart=${process.execPath}`))
    const { stdout, stderr } = await promisify(execFile)('systemd-analyze', ['verify', file])
    t.doesNotMatch(stdout + stderr, /recipe\.service/)
  }
})
