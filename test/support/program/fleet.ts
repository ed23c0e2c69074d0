/** A real program under `quorum-level run --forward`, on three network hosts that can be killed and frozen. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import type { Status } from '../../../lib/add-ons/monitor/index.ts'
import type { Host, Network } from '../standby/network.ts'
import { privateNetwork } from '../standby/network.ts'
import { defer, eventually, tempDirectory } from '../toolkit.ts'
import { commandPath, ENVIRONMENT, Started } from './machines.ts'
import type { RealProgram } from './real-programs.ts'

export const [FORWARDED_PORT, PROGRAM_PORT] = [8000, 8080]
const WAIT_MS = 180_000

export class Fleet {
  readonly network: Network
  /** Every supervisor that was started. */
  readonly history: Started[] = []
  readonly #t: Test
  readonly #supervisors = new Map<Host, Started>()
  readonly #monitors = new Map<Host, number>()
  #words: string[] = []

  /** Sets the plain program up on db1, adopts it with these further `flags`, and starts all three hosts, with `runFlags` too. */
  static async start (
    t: Test, { declaration, files = [], start, client }: RealProgram, flags: readonly string[], runFlags: readonly string[] = []
  ): Promise<Fleet> {
    const network = await privateNetwork(t, await tempDirectory(t))
    const [fleet, [first]] = [new Fleet(t, network), network.hosts]
    defer(t, () => { for (const host of network.hosts) host.signalAll('SIGKILL') })
    for (const host of network.hosts) {
      host.sh('mkdir app')
      fleet.#monitors.set(host, await network.forward(host.name, 9000))
    }
    const { command } = start(PROGRAM_PORT, '0.0.0.0')
    const plain = fleet.#launch(first, command)
    await eventually(() => network.accepts(first.name, PROGRAM_PORT), WAIT_MS)
    await client.setUp?.(await network.forward(first.name, PROGRAM_PORT))
    await plain.stop()
    const declared = [declaration, 'data', ...files, ...flags]
    const adoption = fleet.command(first, ['adopt', '../node', '--name', first.name, '--json', '--allow-empty', ...declared])
    if (await adoption.exited !== 0) throw new Error(adoption.stderr)
    const peers = network.hosts.map(({ name }) => `${name}:3100`)
    const forward = `0.0.0.0:${FORWARDED_PORT}:${PROGRAM_PORT}`
    fleet.#words = [...peers, '--cluster', JSON.parse(adoption.stdout).cluster, '--json', '--forward', forward, ...declared, ...runFlags, '--', ...command]
    await fleet.heal()
    return fleet
  }

  private constructor (t: Test, network: Network) {
    this.#t = t
    this.network = network
  }

  /** Starts a command of `quorum-level` on a host. */
  command (host: Host, words: readonly string[]): Started { return this.#launch(host, [process.execPath, commandPath(), ...words]) }

  /** Starts `quorum-level program` on the callers' host, with this host's monitor. */
  steer (action: string, { name }: Host, ...flags: string[]): Started {
    return this.command(this.network.callers, ['program', action, `${name}:9000`, '--yes', ...flags])
  }

  supervisorOf (host: Host): Started { return this.#supervisors.get(host) as Started }

  monitorOf (host: Host): { monitor: string } { return { monitor: `127.0.0.1:${this.#monitors.get(host)}` } }

  /** The hosts on which the program itself accepts connections. */
  async listening (): Promise<Host[]> {
    const { hosts, accepts } = this.network
    const accepted = await Promise.all(hosts.map(({ name }) => accepts(name, PROGRAM_PORT)))
    return hosts.filter((_, i) => accepted[i])
  }

  /** Ends the whole machine, or only its supervisor, and leaves it down until `heal()`. */
  async kill (host: Host, whole: boolean): Promise<void> {
    const supervisor = this.supervisorOf(host)
    this.#supervisors.delete(host)
    if (whole) host.signalAll('SIGKILL')
    await supervisor.kill()
  }

  async freeze (host: Host, ms: number): Promise<void> {
    host.signalAll('SIGSTOP')
    await delay(ms)
    host.signalAll('SIGCONT')
  }

  /** Starts the killed hosts and a stopped program. Resolves with the active host, once both others are standbys. */
  async heal (): Promise<Host> {
    const { hosts } = this.network
    for (const host of hosts.filter(host => !this.#supervisors.has(host))) {
      this.#supervisors.set(host, this.command(host, ['run', '../node', '--name', host.name, ...this.#words]))
      this.history.push(this.supervisorOf(host))
    }
    let programs: Array<Status['program']> = []
    return await eventually(async () => {
      await delay(200)
      const ended = hosts.find(host => this.supervisorOf(host).hasExited)
      if (ended !== undefined) throw new Error(`The supervisor of ${ended.name} has ended by itself`)
      programs = await Promise.all(hosts.map(host => fetch(`http://${this.monitorOf(host).monitor}/status.json`)
        .then(async response => (await response.json() as Status).program, () => null)))
      if (programs[0]?.state === 'stopped') await this.steer('start', hosts[0], '--force').exited
      const [active, ...others] = await this.listening()
      return others.length === 0 && programs.every(program =>
        program?.state === 'running' && program.machine === active?.name && program.canFailOver && program.standbys.length === 2) && active
    }, WAIT_MS).catch((error: Error) => { throw new Error(`${error.message.slice(0, 60)}\n${JSON.stringify(programs)}\n${this.logs()}`) })
  }

  /** The end of each supervisor's log. */
  logs (): string { return [...this.#supervisors].map(([{ name }, { stderr }]) => `${name}:\n${stderr.slice(-3000)}`).join('\n') }

  #launch (host: Host, command: readonly string[]): Started {
    const inHome = host === this.network.callers ? command : ['env', '--chdir=app', ...command]
    return new Started(this.#t, ['nsenter', ...host.enter(inHome)], host.folder, ENVIRONMENT)
  }
}
