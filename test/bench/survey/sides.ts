/** A program on its own LevelDB or under `quorum-level run`, and the meter of its processes. */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { eventually } from '../../support/toolkit.ts'
import { cpuMs } from '../compare/cpu.ts'
import { sum } from '../measure-load.ts'
import { percentile } from '../report/statistics.ts'
import type { Place } from '../run/systems.ts'
import { Server } from '../server.ts'
import { ask, host } from './ask.ts'
import type { Program } from './programs.ts'

/** The processes are quiet once they use less CPU time than this during a look. */
const QUIET = { lookMs: 12, cpuMs: 1, looksMax: 200 }
/** Soon after their start, nodes also work in the pauses, so at most this share of a core counts as idling. */
const IDLE_CORES_MAX = 0.04
const SCRUB_MS_MAX = 300_000

export interface Sample {
  readonly cpuMicros: number
  readonly wallMicros: number
  /** The `write` calls of the program's main thread, with those to its callers and its files. */
  readonly sends: number
}

export class Side {
  readonly port: number
  /** The program is first. */
  readonly #pids: readonly number[]
  /** The cores that the processes have used in each pause between two measurements. */
  readonly #idleCores: number[] = []
  #pause: { at: number, cpuMs: number } | undefined

  constructor (port: number, pids: readonly number[]) {
    this.port = port
    this.#pids = pids
  }

  /** The cost of one of `count` calls, until the processes are quiet again, and without that of idling, such as heartbeats. */
  async measure (count: number, work: () => Promise<unknown>): Promise<Sample> {
    const [before, sent, began, pause] = [this.#cpuMs(), this.#sends(), performance.now(), this.#pause]
    if (pause !== undefined && began - pause.at > 50) this.#idleCores.push((before - pause.cpuMs) / (began - pause.at))
    await work()
    const wallMs = performance.now() - began
    let after = this.#cpuMs()
    for (let [looks, last] = [0, -Infinity]; looks < QUIET.looksMax && after - last > QUIET.cpuMs; looks++) {
      await delay(QUIET.lookMs)
      ;[last, after] = [after, this.#cpuMs()]
    }
    this.#pause = { at: performance.now(), cpuMs: after }
    const idleCores = Math.min(IDLE_CORES_MAX, percentile(this.#idleCores.sort((a, b) => a - b), 25) || 0)
    const usedMs = after - before - idleCores * (this.#pause.at - began)
    return { cpuMicros: 1000 * usedMs / count, wallMicros: 1000 * wallMs / count, sends: (this.#sends() - sent) / count }
  }

  #cpuMs (): number { return sum(this.#pids.map(cpuMs)) }

  #sends (): number {
    const [pid] = this.#pids
    return Number(/syscw: (\d+)/.exec(readFileSync(`/proc/${pid}/task/${pid}/io`, 'latin1'))?.[1])
  }
}

function untilListening (port: number): Promise<unknown> {
  return eventually(() => {
    const socket = connect(port, host)
    return once(socket, 'connect').then(() => socket.destroy(), () => delay(50, false))
  })
}

export async function startPlain ({ installed, folder, started }: Place, { words }: Program): Promise<Side> {
  const [port] = await freePorts(1) as [number]
  mkdirSync(folder, { recursive: true })
  const server = new Server(process.execPath, words(installed, port), { cwd: folder })
  started.push(server)
  await untilListening(port)
  return new Side(port, [server.pid])
}

/** Adopts a copy of `data`, and starts three nodes. The founder, which coordinates, runs the program. */
export async function startSupervised ({ installed, folder, started }: Place, { flags, words }: Program, command: string, data: string): Promise<Side> {
  const [port, ...ports] = await freePorts(7) as [number, ...number[]]
  const [homes, peers] = [[0, 1, 2].map(i => join(folder, `db${i}`, 'app')), ports.slice(0, 3).map(one => `${host}:${one}`)]
  for (const home of homes) mkdirSync(home, { recursive: true })
  cpSync(data, join(homes[0]!, 'data'), { recursive: true })
  const adopt = [command, 'adopt', '../node', '--name', 'db0', '--json', ...flags]
  const { cluster } = JSON.parse(execFileSync(process.execPath, adopt, { cwd: homes[0], encoding: 'utf8', stdio: 'pipe' }))
  const nodes = homes.map((cwd, i) => new Server(process.execPath, [
    command, 'run', '../node', ...peers, '--cluster', cluster, '--name', `db${i}`, '--host', host, '--bind', host, '--port', String(ports[i]),
    '--monitor', `${host}:${ports[3 + i]}`, '--json', ...flags, ...i === 0 ? ['--', process.execPath, ...words(installed, port)] : ['--node-only']
  ], { cwd, env: { ...process.env, QUORUM_LEVEL_SECRET: 'a secret for this bench only', QUORUM_LEVEL_ARCHIVE: 'off' } }))
  started.push(...nodes)
  await nodes[0]!.logged(/"program-started"/)
  const pid = Number(/runs as process (\d+)/.exec(nodes[0]!.log)?.[1])
  for (const monitor of ports.slice(3)) await eventually(() => ask(monitor, 'GET', '/readyz').then(() => true, () => delay(50, false)))
  // Each node scrubs its data after its start, which is no cost of a request.
  for (const monitor of ports.slice(3)) {
    await eventually(async () => /^\w+_scrub_last_timestamp_seconds/m.test(await ask(monitor, 'GET', '/metrics')) || delay(500, false), SCRUB_MS_MAX)
  }
  await untilListening(port)
  return new Side(port, [pid, ...nodes.map(node => node.pid)])
}
