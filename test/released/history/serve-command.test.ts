/** The directories of `quorum-level serve`, opened in turn by a release and this version. Needs the git history. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { compileCommand } from '../../support/cluster/compile.ts'
import type { Version } from '../../support/packages.ts'
import { thisVersion, versionPairs } from '../../support/packages.ts'
import { compileReleased } from '../../support/released.ts'
import { releaseNamed } from '../../support/releases.ts'
import { secrets } from '../../support/served.ts'
import { defer, errorCode, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 180_000

interface Running {
  /** What `--json` prints when the node is ready. */
  readonly printed: { cluster: string, secretFile: string }
  stop (signal: NodeJS.Signals): Promise<number | null>
  log (): string
}

async function serve (t: Test, version: Version, words: readonly string[], env: Record<string, string> = {}): Promise<Running> {
  const script = version === thisVersion ? compileCommand() : compileReleased(releaseNamed(version.name), ['bin/quorum-level.ts'])[0]!
  const child = spawn(process.execPath, [script, 'serve', ...words, '--bind', '127.0.0.1', '--monitor', 'off', '--json'], { env })
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) child[name].on('data', data => { output[name] += data })
  const exited = once(child, 'close')
  const stop: Running['stop'] = async signal => {
    child.kill(signal)
    return (await exited)[0]
  }
  defer(t, () => stop('SIGKILL'))
  await eventually(() => output.stdout.endsWith('\n') || child.exitCode !== null)
  if (child.exitCode !== null) throw new Error(`serve of ${version.name} has ended: ${output.stderr}`)
  return { printed: JSON.parse(output.stdout), stop, log: () => output.stderr }
}

for (const [first, second] of versionPairs()) {
  test(`a directory that serve of ${first.name} has made opens in ${second.name}, and again in the first`, { timeout }, async t => {
    const [root, lib] = [await tempDirectory(t), await first.load()]
    const [port, folder] = [String(await freePorts(1)), join(root, 'backup')]
    const words = [join(root, 'data'), '--port', port, '--name', 'one', '--archive', folder]
    let node = await serve(t, first, words)
    const { printed } = node
    const db = lib.connect({ peers: [`127.0.0.1:${port}`], secret: readFileSync(printed.secretFile), timeoutMs: 60_000 })
    defer(t, () => db.close())

    await db.increment('starts')
    for (const [version, signal, starts] of [[second, 'SIGKILL', 2], [first, 'SIGTERM', 3]] as const) {
      await node.stop(signal)
      node = await serve(t, version, words)
      t.equal(node.printed.cluster, printed.cluster, `${version.name} has the same cluster after ${signal}`)
      t.equal(await db.increment('starts'), starts, 'with the data, and the secret of the clients')
    }
    t.equal(await node.stop('SIGTERM'), 0)
    const into = new MemoryLevel()
    await (await second.load()).restore({ folder, into })
    t.equal(await into.get('starts'), '3', 'the archive has the last write')
  })

  test(`a cluster of serve changes from ${first.name} to ${second.name}, one node at a time`, { timeout }, async t => {
    const [root, lib] = [await tempDirectory(t), await first.load()]
    const ports = (await freePorts(3)).map(String)
    const peers = ports.map(port => `127.0.0.1:${port}`)
    const env = { QUORUM_LEVEL_SECRET: secrets.members }
    const clientsFile = join(root, 'clients')
    writeFileSync(clientsFile, 'the-secret-of-the-clients\n')
    const start = (version: Version, i: number): Promise<Running> => serve(t, version, [
      join(root, `db${i}`), ...peers, '--name', `db${i}`, '--port', ports[i]!, '--clients-file', clientsFile
    ], env)
    const nodes = await Promise.all([0, 1, 2].map(i => start(first, i)))
    const db = lib.connect({ peers, secret: 'the-secret-of-the-clients', timeoutMs: 60_000 })
    defer(t, () => db.close())

    for (const [i, old] of nodes.entries()) {
      const [code, count] = await Promise.all([old.stop('SIGTERM'), db.increment('count')])
      t.deepEqual([code, count], [0, i + 1], `db${i} stops during a write`)
      const node = await start(second, i)
      t.equal(node.printed.cluster, old.printed.cluster)
      t.notOk(existsSync(join(root, `db${i}/autopilot/damaged`)) || /joins again/.test(node.log()), 'it keeps its data')
    }
    t.equal(await db.increment('count'), 4)
  })
}

test('a cluster of 2.0.0 whose nodes share a file of secrets is upgraded by the changelog, and no client is locked out', { timeout }, async t => {
  const old = versionPairs().flat().find(({ name }) => name === '2.0.0')!
  const [root, lib] = [await tempDirectory(t), await old.load()]
  const ports = (await freePorts(3)).map(String)
  const peers = ports.map(port => `127.0.0.1:${port}`)
  const file = join(root, 'clients')
  const [shop, reports, tenant] = [1, 2, 3].map(() => randomBytes(32).toString('base64')) as [string, string, string]
  const rotated = randomBytes(32).toString('hex')
  const restricted = [`${reports} read-only`, `${tenant} sublevel=acme`]
  const start = (version: Version, i: number): Promise<Running> => serve(t, version, [
    join(root, `db${i}`), ...peers, '--name', `db${i}`, '--port', ports[i]!, '--clients-file', file
  ], { QUORUM_LEVEL_SECRET: secrets.members })
  writeFileSync(file, [shop, ...restricted].join('\n'))
  const nodes = await Promise.all([0, 1, 2].map(i => start(old, i)))

  async function save (...lines: string[]): Promise<void> {
    const applied = (): number[] => nodes.map(node => node.log().split('list-applied').length)
    const before = applied()
    writeFileSync(`${file}.new`, `${lines.join('\n')}\n`)
    renameSync(`${file}.new`, file)
    await eventually(() => applied().every((count, i) => count > before[i]!))
  }

  /** Each secret makes a new connection to each node. */
  async function checkRights (when: string, ...writers: string[]): Promise<void> {
    const outcomes = await Promise.all(peers.flatMap(peer => [reports, tenant, ...writers].map(async secret => {
      const db = lib.connect({ peers: [peer], secret, timeoutMs: 60_000 })
      const write = await errorCode(db.put(secret === tenant ? 'own' : 'shared', '1'))
      const seen = await db.keys().all().finally(() => db.close())
      return [write, seen.includes('shared')]
    })))
    const rights = [['LEVEL_UNAUTHORIZED', true], ['resolved', false], ...writers.map(() => ['resolved', true])]
    t.deepEqual(outcomes, peers.flatMap(() => rights), when)
  }

  const first = lib.connect({ peers, secret: shop, timeoutMs: 60_000 })
  await first.put('shared', '1').finally(() => first.close())
  const refusal = await start(thisVersion, 0).then(() => 'it has started', ({ message }) => message)
  t.ok(refusal.includes(`No right is named in line 1 of ${file}`), 'without the step, the new version does not start')
  await save(shop, rotated, ...restricted)
  await checkRights('during the rotation', shop, rotated)
  await save(rotated, ...restricted)
  for (const i of nodes.keys()) {
    t.equal(await nodes[i]!.stop('SIGTERM'), 0)
    nodes[i] = await start(thisVersion, i)
    await checkRights(`db${i} is upgraded`, rotated)
  }
  await save(`${rotated} read-write`, `${shop} read-write`, ...restricted)
  await checkRights('with the new right', rotated, shop)
})
