/** dynalite under `quorum-level run`. */
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { root } from '../../support/folders.ts'
import { eventually } from '../../support/toolkit.ts'
import { scratch } from '../build.ts'
import { Server } from '../server.ts'

export const command = join(scratch, 'build/bin/quorum-level.js')
const host = '127.0.0.1'
const secret = 'a secret for this bench only'

export interface Place {
  /** The folder with the program's `node_modules`. */
  readonly installed: string
  readonly folder: string
  /** Collects the processes that must be killed. */
  readonly started: Array<{ kill (): Promise<void> }>
}

const dynaliteOf = (installed: string, port: number): string[] =>
  [join(installed, 'node_modules/dynalite/cli.js'), '--host', host, '--port', String(port), '--path', 'data']

/** Completes the build for `quorum-level run`. */
export function bundlePreload (): void {
  execFileSync(process.execPath, ['scripts/build/bundle-preload.js', join(scratch, 'build/lib/run')], { cwd: root })
}

interface Machine { readonly name: string, readonly port: number, readonly monitor: string, readonly programPort: number, readonly flags: readonly string[] }
interface Active { readonly machine: Machine, readonly supervisor: Server, readonly pid: number }

/** Three supervisors. At first, the coordinator is active: a participant's writes cost more. */
export class Supervised {
  readonly #place: Place
  readonly #machines: readonly Machine[]
  readonly #cluster: string
  readonly #supervisors = new Map<Machine, Server>()
  #active!: Active

  private constructor (place: Place, machines: readonly Machine[]) {
    this.#place = place
    this.#machines = machines
    for (const { name } of machines) mkdirSync(join(place.folder, name))
    const { name } = machines[0]!
    const words = [command, 'adopt', 'node', '--level', 'data', '--allow-empty', '--name', name, '--json']
    this.#cluster = JSON.parse(execFileSync(process.execPath, words, { cwd: join(place.folder, name), encoding: 'utf8', stdio: 'pipe' })).cluster
  }

  /** `flags` has further flags for each machine. */
  static async start (place: Place, flags: ReadonlyArray<readonly string[]> = []): Promise<Supervised> {
    const machines: Machine[] = []
    for (const name of ['db0', 'db1', 'db2']) {
      const [port, monitorPort, programPort] = await freePorts(3) as [number, number, number]
      machines.push({ name, port, programPort, monitor: `${host}:${monitorPort}`, flags: flags[machines.length] ?? [] })
    }
    const system = new Supervised(place, machines)
    for (const machine of machines) system.#boot(machine)
    await system.#findActive()
    await system.#active.supervisor.logged(/listening/)
    await system.untilAllLive()
    while (!await system.#isCoordinatorActive()) await system.fail('SIGKILL', async () => {})
    return system
  }

  get port (): number { return this.#active.machine.programPort }
  get pids (): number[] { return [this.#active.pid, ...[...this.#supervisors.values()].map(({ pid }) => pid)] }

  /** The active one first, each with the index of its machine. */
  get supervisors (): Array<{ index: number, pid: number }> {
    return [...new Set([this.#active.machine, ...this.#machines])]
      .map(machine => ({ index: this.#machines.indexOf(machine), pid: this.#supervisors.get(machine)!.pid }))
  }

  /** A demoted member would make writes look cheaper than they are. */
  async untilAllLive (): Promise<void> {
    for (const { monitor } of this.#machines) {
      await eventually(() => fetch(`http://${monitor}/readyz`, { method: 'HEAD' }).then(({ ok }) => ok, () => delay(100, false)))
    }
  }

  /** Signals the active supervisor and its program, and times the takeover. Then restarts that machine. */
  async fail (signal: 'SIGKILL' | 'SIGSTOP', answers: (port: number) => Promise<unknown>): Promise<{ startedMs: number, answersMs: number }> {
    const { machine, supervisor, pid } = this.#active
    this.#supervisors.delete(machine)
    const since = performance.now()
    process.kill(pid, signal)
    supervisor.signal(signal)
    await this.#findActive()
    const startedMs = performance.now() - since
    await this.#active.supervisor.logged(/listening/)
    await answers(this.port)
    const answersMs = performance.now() - since
    await supervisor.kill()
    this.#boot(machine)
    await this.untilAllLive()
    return { startedMs, answersMs }
  }

  async #isCoordinatorActive (): Promise<boolean> {
    return /^quorum_level_coordinator\S* 1$/m.test(await (await fetch(`http://${this.#active.machine.monitor}/metrics`)).text())
  }

  /** A supervisor is restarted after its term, so its log has only one start. */
  async #findActive (): Promise<void> {
    this.#active = await Promise.any([...this.#supervisors].map(async ([machine, supervisor]) => {
      await supervisor.logged(/"program-started"/)
      return { machine, supervisor, pid: JSON.parse(/^.*"program-started".*$/m.exec(supervisor.log)![0]).pid }
    }))
  }

  #boot (machine: Machine): void {
    const { installed, folder, started } = this.#place
    const { name, port, monitor, programPort } = machine
    const supervisor = new Server(process.execPath, [
      command, 'run', 'node', ...this.#machines.map(peer => `${host}:${peer.port}`), '--cluster', this.#cluster, '--level', 'data', '--json',
      '--name', name, '--host', host, '--bind', host, '--port', String(port), '--monitor', monitor, ...machine.flags,
      '--', process.execPath, ...dynaliteOf(installed, programPort)
    ], { cwd: join(folder, name), env: { ...process.env, QUORUM_LEVEL_SECRET: secret, QUORUM_LEVEL_ARCHIVE: 'off' } })
    this.#supervisors.set(machine, supervisor)
    started.push(supervisor)
  }
}
