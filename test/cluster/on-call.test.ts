/** A night on call: three processes write all the time, and the operator has only commands and restarts. */
import type { ChildProcess } from 'node:child_process'
import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { deskOf, TOKEN, valuesOf } from '../support/admin.ts'
import { programs } from '../support/cluster/programs.ts'
import type { Report, Settings } from '../support/cluster/on-call-node.ts'
import type { Ended } from '../support/run-command.ts'
import { runCommand } from '../support/run-command.ts'

const timeout = 300_000
const [OLD, NEW] = ['the secret that has leaked', 'the secret of this night']
const names = ['a', 'b', 'c'] as const
type Name = typeof names[number]

test('a night on call', { timeout }, async (t) => {
  const children = new Map<Name, ChildProcess>()
  const stop = async (name: Name, signal: NodeJS.Signals): Promise<unknown> => {
    const child = children.get(name)
    children.delete(name)
    if (child === undefined || child.exitCode !== null) return child?.exitCode
    child.kill(signal)
    return (await once(child, 'close'))[0]
  }
  t.teardown(async () => { await Promise.all(names.map(name => stop(name, 'SIGKILL'))) })
  const { folder, run, pipe } = await deskOf(t)
  const compiled = programs({ node: 'test/support/cluster/on-call-node.ts', command: 'bin/quorum-level.ts' })
  const ports = await freePorts(6)
  const backup = join(folder, 'backup')
  const [a, b, c] = ports.slice(3).map(port => `127.0.0.1:${port}`) as [string, string, string]
  const monitors = { a, b, c }
  const [written, failed] = [[] as string[], [] as string[]]
  let logged = ''

  const start = (name: Name, secret: string[]): void => {
    const i = names.indexOf(name)
    const peers = ports.slice(0, 3).map(port => ({ host: '127.0.0.1', port }))
    const settings: Settings = {
      directory: join(folder, name),
      backup,
      monitorPort: ports[3 + i] as number,
      adminToken: TOKEN,
      options: { name, ...peers[i] as { host: string, port: number }, peers, minConsensus: 1, secret }
    }
    const child = fork(join(compiled, 'node.js'), [JSON.stringify(settings)], { execArgv: [], silent: true })
    child.on('message', (report: Report) => 'written' in report ? written.push(report.written) : failed.push(report.failed))
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', text => { logged += text })
    children.set(name, child)
  }
  const until = async (command: () => Promise<Ended>, isDone = ({ code }: Ended) => code === 0): Promise<Ended> => {
    for (; children.size > 0; await delay(200)) {
      const ended = await command()
      if (isDone(ended)) return ended
    }
    throw new Error('The test has ended')
  }
  /** All members are live for that node, and its program writes. */
  const healthy = async (name: Name): Promise<void> => {
    const isWriting = (): boolean => written.some(key => key.startsWith(`load/${children.get(name)?.pid}-`))
    await until(() => run(`members ${monitors[name]}`), ({ code }) => code === 0 && isWriting())
  }
  /** The real executable, with the token in its environment. */
  const shell = async (line: string): Promise<string> => {
    const env = { ...process.env, QUORUM_LEVEL_ADMIN_TOKEN: TOKEN }
    return (await promisify(execFile)(process.execPath, [join(compiled, 'command.js'), ...line.split(' ')], { env })).stdout
  }
  const membersAt = async (node: string): Promise<string[]> =>
    valuesOf(await run(`members ${node} --json`))[0].nodes.map(({ name }: { name: string }) => name)

  for (const name of names) start(name, [OLD])
  for (const name of names) await healthy(name)
  const orders = Array.from({ length: 500 }, (_, i) => `{"key":"${1000 + i}","value":"order ${i}"}\n`).join('')
  t.equal((await pipe(orders, `load ${a} - --sublevel orders --yes`)).stdout, 'Wrote 500 entries\n')

  t.comment('inspect')
  t.match((await runCommand(['status', b])).stdout, /All 3 members are live/)
  t.equal(await shell(`get ${b} 1007 --sublevel orders`), 'order 7\n')
  t.equal((await run(`scan ${c} --sublevel orders --reverse --limit 1`)).stdout, '1499\torder 499\n')
  t.match((await run(`watch ${c} --prefix load/ --limit 3`)).stdout, /^(\S+\tput\tload\/\S+\tx\n){3}$/)
  t.match((await until(() => run(`locks ${a}`), ({ stdout }) => / 2 +nightly/.test(stdout))).stdout, /^[abc] +2 +nightly$/m)

  t.comment('export')
  const exported = join(folder, 'orders.ndjson')
  t.match(await shell(`dump ${b} ${exported} --sublevel orders`), /has 500 entries/)
  t.equal(await readFile(exported, 'utf8'), orders)

  t.comment('undo a wrong deletion')
  const undo = `restore-range ${backup} ${c} --sublevel orders`
  const [{ position }] = valuesOf(await until(() => run(`${undo} --dry-run --json`)))
  t.equal((await run(`del ${a} --sublevel orders --prefix 1 --yes`)).stdout, 'Deleted 500 keys\n')
  t.equal((await run(`get ${c} 1007 --sublevel orders`)).code, 1)
  t.equal((await run(`${undo} --to ${position} --yes`)).stdout, 'Wrote 500 keys\n')
  t.equal((await run(`dump ${a} --sublevel orders`)).stdout, orders)

  t.comment('replace a dead member')
  await stop('c', 'SIGKILL')
  t.match((await until(() => run(`members ${a}`), ({ code }) => code === 1)).stdout, /^c +member +not connected/m)
  t.equal((await runCommand(['get', join(folder, 'c'), '1007', '--sublevel', 'orders'])).stdout, 'order 7\n', 'its disk')
  t.equal(await shell(`remove ${a} c --yes`), 'Removed c\n')
  t.deepEqual(await membersAt(a), ['a', 'b'])
  await rm(join(folder, 'c'), { recursive: true })
  start('c', [OLD])
  await healthy('c')
  t.deepEqual(await membersAt(c), names)

  t.comment('rotate the secret')
  failed.length = 0
  for (const secret of [[OLD, NEW], [NEW, OLD], [NEW]]) {
    if (secret.length === 1) {
      for (const node of [a, b, c]) t.match((await run(`members ${node}`)).stdout, /Secret 1 of 2: in use with .*\nSecret 2 of 2: not used since/)
    }
    for (const name of names) {
      t.equal(await stop(name, 'SIGTERM'), 0)
      start(name, secret)
      await healthy(name)
    }
  }
  t.deepEqual(failed, [], 'no write has failed')

  t.comment('recover from a lost majority')
  await Promise.all([stop('b', 'SIGKILL'), stop('c', 'SIGKILL')])
  await until(() => run(`members ${a}`), ({ stdout }) => stdout.match(/member +not connected/g)?.length === 2)
  t.equal((await run(`dump ${a} --sublevel orders --local`)).stdout, orders, 'a copy first, without the others')
  const recovered = await run(`recover ${a} --yes`)
  t.match(recovered.stdout, /^The new cluster \w+ has these members: a\n$/, recovered.stderr)
  t.match(recovered.stderr, /of a, without [bc], [bc]\.\n.*LOST.*Writes on a wait for more members/s)
  for (const name of ['b', 'c'] as const) {
    await rm(join(folder, name), { recursive: true })
    start(name, [NEW])
    await healthy(name)
  }
  t.deepEqual(await membersAt(b), names)
  t.equal((await run(`put ${b} morning good`)).code, 0)

  const acknowledged = [...written]
  const there = new Set((await run(`scan ${c} --prefix load/ --keys`)).stdout.split('\n'))
  t.deepEqual(acknowledged.filter(key => !there.has(key)), [], `all ${acknowledged.length} writes of the night are there`)
  t.equal((await run(`dump ${c} --sublevel orders`)).stdout, orders)
  t.deepEqual([...new Set(logged.match(/(?<=: admin )\w+/g))].sort(), ['clear', 'put', 'recover', 'remove'], 'the changes are logged')
  t.notOk([TOKEN, OLD, NEW].some(secret => logged.includes(secret)))
})
