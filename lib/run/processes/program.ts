/** The supervisor's handle on the program's processes. It starts them through the guard, and stops or kills them. */
import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { realEnvironment } from '../../base/env.ts'
import { sleep } from '../../base/wait.ts'
import { bundlePath } from '../bundles.ts'
import type { Carrier } from '../carrier.ts'
import { termFiles } from '../carrier.ts'
import type { Beat, Exit, Start, Report } from './guard.ts'
import { programEnvironment } from './own-process.ts'
import { Processes, send } from './processes.ts'

const POLL_MS = 50
const BEAT_MS = 1000

/** Takes the standard streams of a command that does not get the supervisor's. */
export type OnStreams = (stdin: Writable, stdout: Readable, stderr: Readable) => void

export class Program {
  readonly processes: Processes
  /** Resolves with the command's process id, or with undefined if it could not be started. */
  readonly started: Promise<number | undefined>
  /** Resolves when the command has ended. Other processes of the program may still run. */
  readonly exited: Promise<Exit>
  readonly #folder: string
  readonly #guard: ChildProcess
  readonly #beats: NodeJS.Timeout

  /** `silentSeconds()` says for how long the program may outlive a supervisor that stalls now. */
  constructor (
    [file = '', ...args]: readonly string[], cwd: string, carrier: Carrier, silentSeconds: () => Beat,
    onStreams?: OnStreams
  ) {
    const env = programEnvironment()
    this.#folder = carrier.folder
    this.processes = new Processes(carrier.marker)
    // The program's variables, such as NODE_OPTIONS or NODE_EXTRA_CA_CERTS, are not meant for the guard.
    const own = Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('NODE_')))
    const stream = onStreams === undefined ? 'inherit' : 'pipe'
    const guard = this.#guard = spawn(process.execPath, [bundlePath('guard')], {
      cwd, detached: true, stdio: [stream, stream, stream, 'ipc'], env: own
    })
    if (guard.stdin && guard.stdout && guard.stderr) onStreams?.(guard.stdin, guard.stdout, guard.stderr)
    this.exited = new Promise(resolve => {
      guard.on('message', (report: Report) => { if (!('pid' in report)) resolve(report) })
      guard.on('error', ({ message: cause }) => { resolve({ description: 'could not be started', cause, code: null }) })
      guard.on('exit', (code, signal) => {
        resolve({ description: 'has lost its guard', cause: String(signal ?? code), code: null })
      })
    })
    this.started = new Promise(resolve => {
      void this.exited.then(() => { resolve(undefined) })
      guard.on('message', (report: Report) => { if ('pid' in report) resolve(this.processes.session = report.pid) })
    })
    // A message is lost only if the guard has ended, which `exited` reports.
    const post = (message: Start | Beat): void => { if (guard.connected) guard.send(message, () => {}) }
    post({ ...carrier.launch({ file, args, env }), folder: carrier.folder })
    post(silentSeconds())
    this.#beats = setInterval(() => { post(silentSeconds()) }, BEAT_MS)
  }

  /**
   * Sends SIGTERM, and resolves when every process has ended. A Node.js process may need its children for its stop, so
   * they get the signal only when it has ended. A shell passes no signal on, so all others get it immediately. A
   * process that starts during the stop, like the last job of a script, gets it only when its parent has ended.
   */
  async terminate (done: AbortSignal): Promise<void> {
    await this.started
    await rm(join(this.#folder, termFiles.running), { force: true })
    const signalled = new Set<string>()
    for (let isFirst = true; ; isFirst = false) {
      const began = performance.now()
      const all = this.processes.list()
      if (all.length === 0) return
      const due = all.filter(({ id, parent }) => {
        const above = all.find(({ pid }) => pid === parent)
        return !signalled.has(id) && (above === undefined || (isFirst && !above.isNode()))
      })
      for (const { id, pid } of due) {
        signalled.add(id)
        send(pid, 'SIGTERM')
      }
      // A list blocks the node, for long on a machine with thousands of processes.
      await sleep(realEnvironment, Math.max(POLL_MS, 4 * (performance.now() - began)), done)
    }
  }

  /** Kills the program, and then the guard. Resolves with how the command has ended. */
  async close (): Promise<Exit> {
    this.#guard.kill('SIGCONT')
    await this.started
    this.processes.kill()
    const exit = await this.exited
    clearInterval(this.#beats)
    this.#guard.kill('SIGKILL')
    return exit
  }
}
