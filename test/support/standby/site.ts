/** Three hosts with the files of the guide and of the example, as they are printed, and their processes. */
import { execFileSync } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tape'
import { npmEnvironment } from '../from-npm.ts'
import { replaced } from '../recipes.ts'
import { defer, eventually, manual } from '../toolkit.ts'
import type { Host, Network } from './network.ts'
import { privateNetwork } from './network.ts'

export const guide = manual('docs/existing-programs.md')
export const embeddedGuide = manual('docs/locks.md')
const PATIENCE_MS = 120_000

export interface Site extends Network {
  /** Starts a process, which must not end by itself, unless `mayExit` returns true for its exit code. */
  launch (host: Host, command: readonly string[], variables?: object, mayExit?: (code: number | null) => boolean): ChildProcess
  /** Resolves with the exit code. */
  stop (child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<number | null>
  /** Like `eventually()`, but a timeout shows the processes' output. */
  until: typeof eventually
  /** The end of the processes' output. */
  output (): string
  /** Waits until exactly one of the candidates accepts connections on the port. */
  active (port: number, candidates?: readonly Host[]): Promise<Host>
  /** Starts nginx on the callers' host. */
  startNginx (): Promise<void>
}

export function variablesOf ({ name }: Host): Record<string, string> {
  return { HOST: name, SECRET: 'a secret for this test only' }
}

export async function startSite (t: Test, project: string): Promise<Site> {
  const network = await privateNetwork(t, project)
  for (const { folder } of network.hosts) {
    cpSync('examples/standby', folder, { recursive: true })
    for (const name of ['node.mjs', 'server.mjs', 'export.mjs']) writeFileSync(join(folder, name), embeddedGuide.block(name))
  }

  let log = ''
  const running = new Set<ChildProcess>()
  defer(t, () => Promise.all([...running].map(child => stop(child, 'SIGKILL'))))

  const launch: Site['launch'] = (host, command, variables, mayExit) => {
    const child = host.spawn(command, variables)
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', chunk => { log = `${log}${host.name}: ${chunk}`.slice(-8000) })
    child.on('exit', code => {
      if (running.delete(child) && mayExit?.(code) !== true) t.error(new Error(log), `${host.name} must not end by itself`)
    })
    running.add(child)
    return child
  }

  const stop: Site['stop'] = async (child, signal) => {
    if (child === undefined || !running.delete(child)) throw new Error('The process is not running')
    child.kill(signal)
    return (await once(child, 'exit'))[0]
  }

  const until: Site['until'] = condition => eventually(condition, PATIENCE_MS).catch(error => {
    throw new Error(`${error.message}\n${log}`)
  })

  const active: Site['active'] = (port, candidates = network.hosts) => until(async () => {
    const accepted = await Promise.all(candidates.map(({ name }) => network.accepts(name, port)))
    return accepted.filter(Boolean).length === 1 && candidates[accepted.indexOf(true)]
  })

  async function startNginx (): Promise<void> {
    const { callers } = network
    const prefix = execFileSync(process.execPath, ['scripts/programs/install-nginx.js'], { encoding: 'utf8', env: npmEnvironment() }).trim()
    writeFileSync(join(callers.folder, 'nginx.conf'), replaced(manual('docs/reference/run.md').block('nginx.conf'), '/usr', prefix))
    // The namespace has no user but root.
    const foreground = 'daemon off; user root; pid nginx.pid; error_log stderr crit;'
    const nginx = launch(callers, [join(prefix, 'sbin/nginx'), '-p', callers.folder, '-c', 'nginx.conf', '-e', 'stderr', '-g', foreground])
    // SIGKILL would leave its workers running.
    defer(t, () => stop(nginx, 'SIGTERM'))
    await until(() => network.accepts('127.0.0.1', 80))
  }

  return { ...network, launch, stop, until, output: () => log, active, startNginx }
}
