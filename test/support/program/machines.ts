/** Machines that run a program under `quorum-level run`, as real processes on the loopback interface. */
import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { writeProgram } from '../cluster/programs.ts'
import { root, sharedFolder } from '../folders.ts'
import { defer, eventually, tempDirectory } from '../toolkit.ts'

export const SECRETS = {
  QUORUM_LEVEL_SECRET: 'the-secret-of-the-members-0123456789',
  QUORUM_LEVEL_ADMIN_TOKEN: 'the-token-of-the-admin-0123456789'
}

/** The environment of each command. A flag `--archive` overrides the variable, and older releases ignore that. */
export const ENVIRONMENT = { ...SECRETS, QUORUM_LEVEL_ARCHIVE: 'off' }

/** Begins each `app.mjs`. */
const PRELUDE = `import childProcess from 'node:child_process'
import fs from 'node:fs'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { ClassicLevel } from 'classic-level'
const stay = () => setInterval(() => {}, 1000)
const block = ms => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
`
export const APP = [process.execPath, 'app.mjs']
const WAIT_MS = 120_000
/** Stores a last entry some time after SIGTERM. A second SIGTERM would end it before that. */
export const STORES_AT_SIGTERM = `const db = new ClassicLevel('db'); await db.open()
  process.once('SIGTERM', async () => { await sleep(500); await db.put('k', 'last'); console.log('stored'); process.exit() })
  console.log('up', process.pid); stay()`
/** Keeps npm from the network. */
export const QUIET_NPM = { npm_config_offline: 'true', npm_config_update_notifier: 'false' }

/** The executable, with its preload and its guard. `source` may be that of a release. */
export function commandPath (source = root): string {
  return join(sharedFolder(`run-command-${basename(source)}-${process.version}`, draft => {
    writeProgram(join(source, 'bin/quorum-level.ts'), draft, 'command')
    execFileSync(process.execPath, ['scripts/build/bundle-preload.js', draft], { cwd: source })
  }), 'command.js')
}

export function isAlive (pid: number): boolean {
  try {
    process.kill(pid, 0)
    return process.platform !== 'linux' || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'latin1'))
  } catch {
    return false
  }
}

export interface LogLine { event: string, message: string, level: string, pid?: number }

/** A process, with all that it has printed. */
export class Started {
  stdout = ''
  stderr = ''
  /** The exit code, or the signal. */
  readonly exited: Promise<number | string>
  readonly child: ChildProcess
  hasExited = false

  constructor (t: Test, [command = '', ...args]: readonly string[], cwd: string, env: object = {}, hasInput = false) {
    this.child = spawn(command, args, { cwd, env: { ...process.env, ...env }, stdio: [hasInput ? 'pipe' : 'ignore', 'pipe', 'pipe'] })
    this.child.stdout?.setEncoding('utf8').on('data', text => { this.stdout += text })
    this.child.stderr?.setEncoding('utf8').on('data', text => { this.stderr += text })
    this.exited = new Promise(resolve => {
      // A job that the program has detached may keep the pipes open.
      this.child.on('exit', (code, signal) => { void delay(2000, code ?? signal as string, { ref: false }).then(resolve) })
      this.child.on('close', (code, signal) => { resolve(code ?? signal as string) })
    })
    void this.exited.then(() => { this.hasExited = true })
    defer(t, () => this.kill())
  }

  /** The lines of the supervisor's log with this event. */
  events (event: string): LogLine[] {
    return (this.stderr.match(/\{"time":.*\}$/gm) ?? []).map(line => JSON.parse(line)).filter(line => line.event === event)
  }

  /** The process id of the program's latest start. */
  get program (): number { return this.events('program-started').at(-1)?.pid ?? 0 }

  /** Waits for the log's line about the start, which the program's own output can overtake. */
  async signalProgram (signal: NodeJS.Signals): Promise<void> { process.kill(await this.until(() => this.program), signal) }

  async until<T> (condition: () => T, timeoutMs = WAIT_MS): Promise<NonNullable<T>> {
    const check = (): T => {
      const value = condition()
      if (!value && this.hasExited) throw new Error(`The process has ended before ${String(condition)}`)
      return value
    }
    return await eventually(check, timeoutMs).catch((error: Error) => {
      throw new Error(`${error.message}\n${this.stdout.slice(-1500)}\n${this.stderr.slice(-3000)}`)
    }) as NonNullable<T>
  }

  prints (pattern: RegExp): Promise<RegExpExecArray> { return this.until(() => pattern.exec(this.stdout)) }

  /** Resolves with the supervisor's account of the program's first end. */
  async programEnds (timeoutMs?: number): Promise<string> {
    return (await this.until(() => this.events('program-ended')[0], timeoutMs)).message
  }

  stop (): Promise<number | string> { return this.#end('SIGTERM') }
  kill (): Promise<number | string> { return this.#end('SIGKILL') }

  #end (signal: NodeJS.Signals): Promise<number | string> {
    this.child.kill(signal)
    return this.exited
  }
}

export interface Start {
  /** The declarations, and any other flags. Default: `--level db`. */
  flags?: readonly string[]
  command?: readonly string[]
  cwd?: string
  env?: object
  /** The flags of the supervisor's Node.js. */
  nodeFlags?: readonly string[]
  /** A command that starts the supervisor's Node.js. */
  before?: readonly string[]
  /** Default: `commandPath()`. */
  executable?: string
  /** Whether the standard input is a pipe. */
  hasInput?: boolean
}

export class Machine {
  readonly name: string
  /** The program's working directory. */
  readonly home: string
  /** The node's directory. */
  readonly directory: string
  readonly monitor: string
  readonly #t: Test
  readonly #site: Site
  readonly #port: number

  constructor (t: Test, site: Site, name: string, port: number, monitorPort: number) {
    this.#t = t
    this.#site = site
    this.#port = port
    this.name = name
    this.home = join(site.folder, name, 'app')
    this.directory = join(site.folder, name, 'node')
    this.monitor = `127.0.0.1:${monitorPort}`
    mkdirSync(this.home, { recursive: true })
  }

  /** Writes `app.mjs`. */
  install (code: string, folder = this.home): this {
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'app.mjs'), PRELUDE + code)
    return this
  }

  /** Starts a command without a supervisor. */
  plain (command: readonly string[] = APP, env: object = {}): Started { return new Started(this.#t, command, this.home, env) }

  start (words: readonly string[], { cwd = this.home, env, nodeFlags = [], before = [], executable = commandPath(), hasInput }: Start = {}): Started {
    return new Started(this.#t, [...before, process.execPath, ...nodeFlags, executable, ...words], cwd, { ...ENVIRONMENT, ...env }, hasInput)
  }

  /** Runs a command of `quorum-level` to its end. */
  async command (words: readonly string[], start?: Start): Promise<{ code: number | string, stdout: string, stderr: string }> {
    const started = this.start(words, start)
    return { code: await started.exited, stdout: started.stdout, stderr: started.stderr }
  }

  /** Runs `quorum-level program` with this machine's monitor. `text` is all that it has printed. */
  async steer (action: string, ...flags: string[]): Promise<{ code: number | string, text: string }> {
    const { code, stdout, stderr } = await this.command(['program', action, this.monitor, '--yes', ...flags])
    return { code, text: stdout + stderr }
  }

  /** Starts `quorum-level exec` for a script with this code, which begins like `app.mjs`. */
  exec (code: string, start?: Start): Started {
    return this.start(['exec', this.directory, '--', process.execPath, '--input-type=module', '-e', PRELUDE + code], start)
  }

  /** Resolves with the cluster's id, which `join()` then uses. */
  async adopt (flags: readonly string[] = ['--level', 'db', '--allow-empty'], start?: Start): Promise<string> {
    const { code, stdout, stderr } = await this.command(['adopt', this.directory, '--name', this.name, '--json', ...flags], start)
    if (code !== 0) throw new Error(`adopt has ended with ${code}: ${stderr}`)
    return (this.#site.cluster = JSON.parse(stdout).cluster)
  }

  /** Runs the node without peers. */
  alone (start: Start = {}): Started { return this.#run([], start) }

  /** Runs the node as one of the site's three. */
  join (start: Start = {}, cluster = this.#site.cluster): Started {
    return this.#run([...this.#site.peers, '--cluster', cluster, '--host', '127.0.0.1'], start)
  }

  /** Runs a program alone, until it ends for the first time. */
  async once (code: string, start?: Start): Promise<{ ending: string, stdout: string, supervisor: Started }> {
    const supervisor = this.install(code, start?.cwd).alone(start)
    const ending = await supervisor.programEnds()
    const { stdout } = supervisor
    await supervisor.stop()
    return { ending, stdout, supervisor }
  }

  async isReady (): Promise<boolean> {
    return await fetch(`http://${this.monitor}/readyz`, { method: 'HEAD' }).then(({ ok }) => ok, () => false)
  }

  #run (words: readonly string[], start: Start): Started {
    const { flags = ['--level', 'db'], command = APP } = start
    const node = ['--name', this.name, '--bind', '127.0.0.1', '--port', String(this.#port), '--monitor', this.monitor]
    return this.start(['run', this.directory, ...words, ...node, '--json', ...flags, '--', ...command], start)
  }
}

export interface Site {
  readonly folder: string
  readonly peers: readonly string[]
  readonly machines: [Machine, Machine, Machine]
  cluster: string
}

/** Three machines, whose programs find the packages in the `node_modules` of `project`. */
export async function site (t: Test, project = root): Promise<Site> {
  const folder = await tempDirectory(t)
  symlinkSync(join(project, 'node_modules'), join(folder, 'node_modules'))
  const ports = await freePorts(6)
  const made = { folder, peers: ports.slice(0, 3).map(port => `127.0.0.1:${port}`), cluster: '' } as unknown as Site
  const machines = [0, 1, 2].map(i => new Machine(t, made, `db${i + 1}`, ports[i] as number, ports[3 + i] as number))
  return Object.assign(made, { machines })
}

/** A machine that has adopted an empty `db`, or what `flags` declares. */
export async function loneMachine (t: Test, flags = ['--level', 'db'], project = root): Promise<Machine> {
  const [machine] = (await site(t, project)).machines
  await machine.adopt([...flags, '--allow-empty'])
  return machine
}

/** The id in the program's line `up PID`. */
export async function pidOf (supervisor: Started): Promise<number> { return Number((await supervisor.prints(/up (\d+)/))[1]) }

/** Three ready machines, and the supervisor whose program has printed `up`. */
export async function trio (t: Test, code: string, start?: Start): Promise<{ machines: Machine[], all: Started[], active: Started }> {
  const { machines } = await site(t)
  await machines[0].adopt()
  const all = machines.map(machine => machine.install(code).join(start))
  for (const machine of machines) await eventually(() => machine.isReady(), WAIT_MS)
  return { machines, all, active: await eventually(() => all.find(({ stdout }) => stdout.includes('up')), WAIT_MS) }
}

/** Writes entries to a real LevelDB, and reopens it, so that they are in a table. */
export async function fill (path: string, entries: Record<string, string>): Promise<void> {
  const db = new ClassicLevel(path)
  await db.batch(Object.entries(entries).map(([key, value]) => ({ type: 'put', key, value })))
  await db.close()
  await db.open()
  await db.close()
}

/** The entries that a real LevelDB finds, or why it does not open. */
export async function plainEntries (path: string): Promise<Record<string, string> | string> {
  const db = new ClassicLevel(path)
  try {
    await db.open()
    return Object.fromEntries(await db.iterator().all())
  } catch (error) {
    return String((error as Error).cause)
  } finally {
    await db.close()
  }
}
