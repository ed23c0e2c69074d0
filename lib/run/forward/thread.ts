/** The supervisor's handle on the thread of `worker.ts`. */
import { on } from 'node:events'
import { Worker } from 'node:worker_threads'
import { hostAndPort } from '../../base/host-and-port.ts'
import { bundlePath } from '../bundles.ts'
import { readProc } from '../open-files.ts'
import { SetupError } from '../setup-error.ts'
import type { Forward, Instruction, Refusal, Report, Route, Settings } from './messages.ts'

const CALLERS_MAX = 16_384
/** Where `/proc` does not tell: the limit of macOS. */
const USUAL_DESCRIPTORS = 10_240

const advice: Record<string, string> = {
  EADDRINUSE: 'The port is in use. PORT must be a free one, and PROGRAM_PORT the one on which the program listens',
  EACCES: 'This user may not listen on that port. Choose one from 1024, or grant CAP_NET_BIND_SERVICE',
  EADDRNOTAVAIL: 'This machine does not have that address. For all addresses, write 0.0.0.0 or [::]'
}

function startWorker (workerData: Settings): Worker {
  const url = import.meta.url
  if (!url.endsWith('.ts')) return new Worker(bundlePath('forward'), { workerData, execArgv: [], env: {} })
  // The sources have no bundle.
  return new Worker(new URL('./worker.ts', url), { workerData, execArgv: [] })
}

export class ForwardingThread {
  readonly callersMax: number
  onRefused: (reason: Refusal, count: number) => void = () => {}
  onDialed: (index: number, isConnected: boolean) => void = () => {}
  readonly #worker: Worker
  readonly #exited: Promise<unknown>
  readonly #onRouted: Array<() => void> = []

  /** The worker's `error` has no listener, so a failure ends the supervisor, and its guard ends the program. */
  private constructor (settings: Settings) {
    this.callersMax = settings.callersMax
    this.#worker = startWorker(settings)
    this.#exited = new Promise(resolve => this.#worker.on('exit', resolve))
    this.#worker.on('message', (report: Report) => {
      if (report.type === 'refused') this.onRefused(report.reason, report.count)
      if (report.type === 'dialed') this.onDialed(report.index, report.isConnected)
      if (report.type === 'routed') this.#onRouted.shift()?.()
    })
  }

  /** Resolves once all ports are open. */
  static async start (forwards: readonly Forward[]): Promise<ForwardingThread> {
    const descriptors = Number(/^Max open files +(\d+)/m.exec(await readProc('self/limits'))?.[1] ?? USUAL_DESCRIPTORS)
    // A caller takes two descriptors, and half of all are left to the node.
    const thread = new ForwardingThread({ forwards, callersMax: Math.min(CALLERS_MAX, Math.floor(descriptors / 4)) })
    await thread.listen()
    return thread
  }

  /** Opens the ports, also after `refuse`. If one cannot be opened, this closes the thread, and rejects. */
  async listen (): Promise<void> {
    this.post('listen')
    for await (const [report] of on(this.#worker, 'message') as AsyncIterable<[Report]>) {
      if (report.type === 'listening') return
      if (report.type !== 'cannot-listen') continue
      await this.close()
      const { forward, code } = report
      throw new SetupError(
        `--forward cannot listen on ${hostAndPort(forward)} (${code}). ${advice[code] ?? 'Choose another address'}`
      )
    }
  }

  /** Resolves once no caller is led along an earlier route. Never settles after `close()`. */
  setRoute (route: Route | null): Promise<void> {
    this.post({ route })
    return new Promise(resolve => this.#onRouted.push(resolve))
  }

  post (instruction: Instruction): void { this.#worker.postMessage(instruction) }

  async close (): Promise<void> {
    this.post('close')
    await this.#exited
  }
}
