/**
 * The Compose file of examples/program, and the recipes of its page, with a stand-in for Docker. A container is process
 * 1 of its own namespaces. Its root is read-only, and its volumes are directories, whose paths replace those in its words.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import test from 'tape'
import { importFromNpm } from '../../support/from-npm.ts'
import { Callers } from '../../support/program/callers.ts'
import { commandPath, Started } from '../../support/program/machines.ts'
import { dynalite } from '../../support/program/real-programs.ts'
import type { Host } from '../../support/standby/network.ts'
import { privateNetwork } from '../../support/standby/network.ts'
import { defer, eventually, manual, tempDirectory } from '../../support/toolkit.ts'

const timeout = 900_000
const WAIT_MS = 180_000
const page = manual('examples/program/README.md')

interface Service {
  hostname?: string
  command: string[]
  volumes: string[]
  tmpfs: string[]
  read_only: boolean
  environment?: Record<string, string>
  healthcheck: { test: string[] }
  profiles?: string[]
}

test('dynalite under Compose: adoption, switchover, kill, roll-out and the way back', { timeout }, async t => {
  const { parse } = await importFromNpm<{ parse: (text: string, options: object) => { services: Record<string, Service> } }>(
    'yaml-2.9.1', ['yaml@2.9.1'], "export { parse } from 'yaml'"
  )
  const { services } = parse(readFileSync('examples/program/compose.yaml', 'utf8'), { merge: true })
  const { project, client, start } = dynalite()
  const folder = await tempDirectory(t)
  const network = await privateNetwork(t, folder)
  defer(t, () => { for (const host of network.hosts) host.signalAll('SIGKILL') })
  const [app, bin] = ['app', 'bin'].map(name => join(folder, name)) as [string, string]
  for (const path of [app, bin]) mkdirSync(path)
  writeFileSync(join(bin, 'quorum-level'), `#!/bin/sh\nexec '${process.execPath}' '${commandPath()}' "$@"\n`, { mode: 0o755 })
  const PATH = [bin, join(project, 'node_modules/.bin'), process.env.PATH].join(delimiter)
  const dotEnv: Record<string, string> = { QUORUM_LEVEL_ARCHIVE: 'off' }
  const containers = new Map<string, Started>()
  const hostOf = (name: string): Host => network.hosts.find(host => host.name === services[name]?.hostname) ?? network.callers

  function launch (name: string, words: readonly string[]): Started {
    const { volumes, tmpfs, hostname = name, environment = {}, read_only: isReadOnly } = services[name] as Service
    const mounts = [...volumes, ...tmpfs.map(path => `tmpfs-${name}:${path}`)].map(text => text.split(':') as [string, string, string?])
    for (const [source] of mounts) mkdirSync(join(folder, source), { recursive: true })
    const local = (word: string): string => {
      const [source, target] = mounts.find(([, path]) => new RegExp(`(^|=)${path}(/|$)`).test(word)) ?? []
      return source === undefined ? word : word.replace(new RegExp(`(?<=^|=)${target}`), join(folder, source))
    }
    // Only in tests does the command write a code cache beside itself.
    const writable = [dirname(commandPath()), ...mounts.flatMap(([source, , mode]) => mode === 'ro' ? [] : join(folder, source))].map(path => `'${path}'`)
    const script = `hostname ${hostname}; for path in ${writable.join(' ')}; do mount --bind "$path" "$path"; done
      ${isReadOnly ? `mount -o remount,bind,ro "$(findmnt -no TARGET -T '${app}')"` : ''}; cd '${app}'; exec "$@"`
    const variables = Object.entries(environment).map(([key, value]) => [key, value.replace(/\$\{(\w+):-\}/, (_, one) => dotEnv[one] ?? '')])
    const isolated = ['unshare', '--uts', '--pid', '--fork', '--mount-proc', '--kill-child', 'sh', '-ec', script, 'sh', ...words.map(local)]
    return new Started(t, ['nsenter', ...hostOf(name).enter(isolated)], folder, { PATH, TMPDIR: local('/tmp'), ...Object.fromEntries(variables) })
  }

  /** Signals process 1, and resolves with its exit code. */
  async function stop (name: string, signal: NodeJS.Signals): Promise<number | string> {
    const { child: { pid }, exited } = containers.get(name) as Started
    containers.delete(name)
    process.kill(Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')), signal)
    return await exited
  }

  /** Replaces these containers, as after a change, and waits until they are healthy. */
  async function up (names: readonly string[]): Promise<void> {
    for (const name of names) {
      if (containers.has(name)) t.equal(await stop(name, 'SIGTERM'), 0, `${name} has stopped in order`)
      containers.set(name, launch(name, ['quorum-level', ...services[name]!.command]))
    }
    for (const name of names) {
      await eventually(async () => {
        if (containers.get(name)?.hasExited === true) throw new Error(containers.get(name)?.stderr)
        return await launch(name, services[name]!.healthcheck.test.slice(1)).exited === 0
      }, WAIT_MS)
    }
  }

  /** Runs the calls of `docker compose` that a shell makes for this block, and resolves with their output. */
  async function follow (block: string): Promise<string> {
    const calls = execFileSync('sh', ['-ec', `sudo () { :; }; docker () { echo "$@"; }; ${page.block(block)}`], { encoding: 'utf8' })
    let output = ''
    for (const [, verb, ...words] of calls.trim().split('\n').map(line => line.split(' '))) {
      while (words[0]?.startsWith('--') === true) words.shift()
      const [name = '', ...rest] = words
      if (verb === 'up') await up(name === '' ? Object.keys(services).filter(one => services[one]?.profiles === undefined) : [name])
      else if (verb === 'down') t.same(await Promise.all([...containers.keys()].map(one => stop(one, 'SIGTERM'))), [0, 0, 0])
      else {
        const started = launch(name, verb === 'exec' ? rest : ['quorum-level', ...rest.length > 0 ? rest : services[name]!.command])
        t.equal(await started.exited, 0, `${verb} ${words.join(' ')} ${started.stderr}`)
        output += started.stdout
      }
    }
    return output
  }

  const direct = await network.forward('db1', 8080)
  async function startPlain (): Promise<Started> {
    const plain = new Started(t, ['nsenter', ...network.hosts[0].enter(['env', `--chdir=${folder}`, ...start(8080, '0.0.0.0').command])], folder)
    await eventually(() => network.accepts('db1', 8080), WAIT_MS)
    return plain
  }
  const plain = await startPlain()
  await client.setUp?.(direct)
  const ports = await Promise.all(network.hosts.map(({ name }) => network.forward(name, 8000)))
  const callers = new Callers(t, client, ports.map(port => () => port))
  t.equal(await callers.call(0, direct), 'acknowledged')
  await plain.stop()
  async function check (when: string): Promise<void> {
    await callers.untilServed()
    await callers.compare(when, ports[0] as number)
  }
  const starts = (): number[] => [...containers.values()].map(({ stdout }) => stdout.split('listening').length - 1)

  execFileSync('sh', ['-ec', manual('docs/deploying.md').block('secrets')], { cwd: folder })
  t.equal(await launch('db1', ['touch', 'file']).exited, 1, 'the root is read-only')
  dotEnv.QUORUM_LEVEL_CLUSTER = /--cluster (\w+)/.exec(await follow('compose-adopt'))?.[1] ?? ''
  await follow('compose-start')
  await check('the first start')
  await follow('compose-switchover')
  t.ok(await network.accepts('db3', 8080), 'the program is on db3')
  await check('the switchover')
  await follow('compose-roll-out')
  await check('the roll-out')
  t.same(starts().sort(), [0, 0, 1], 'the program has moved once')
  const [victim = ''] = [...containers.keys()].filter((_, i) => starts()[i] === 1)
  await stop(victim, 'SIGKILL')
  await up([victim])
  await check('a kill')
  await follow('compose-export')
  await callers.stop()
  await startPlain()
  await callers.compare('the way back', direct)
})
