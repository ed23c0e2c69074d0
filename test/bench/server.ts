import { spawn } from 'node:child_process'
import type { ChildProcess, SpawnOptions } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { createInterface } from 'node:readline'

const living = new Set<ChildProcess>()
process.on('exit', () => { for (const child of living) child.kill('SIGKILL') })

const linesKept = 200

export interface Starting {
  readonly server: Server
  readonly ready: Promise<void>
}

/** A program of others that the bench runs, and whose log says how far it is. It ends with the bench at the latest. */
export class Server {
  readonly #program: string
  readonly #process: ChildProcess
  readonly #lines: string[] = []
  /** Emits 'change' for a line of the log, and for the end. */
  readonly #events = new EventEmitter()

  constructor (program: string, args: readonly string[], options: Pick<SpawnOptions, 'cwd' | 'env' | 'uid' | 'gid'> = {}) {
    const child = spawn(program, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#program = program
    this.#process = child
    living.add(child)
    for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', (line) => { this.#onLine(line) })
    child.on('error', (error) => { this.#onLine(error.message) })
    child.on('close', () => {
      living.delete(child)
      this.#events.emit('change')
    })
  }

  get pid (): number {
    return this.#process.pid!
  }

  /** The end of its output. */
  get log (): string {
    return this.#lines.join('\n')
  }

  /** Rejects if it ends before, or takes more than a minute. */
  async logged (pattern: RegExp): Promise<void> {
    const signal = AbortSignal.timeout(60_000)
    try {
      while (!this.#lines.some((line) => pattern.test(line))) {
        if (!living.has(this.#process)) throw new Error('it has ended')
        await once(this.#events, 'change', { signal })
      }
    } catch (cause) {
      throw new Error(`${this.#program} does not start:\n${this.#lines.slice(-5).join('\n')}`, { cause })
    }
  }

  signal (signal: NodeJS.Signals): void {
    this.#process.kill(signal)
  }

  /** Resolves when it has ended, and its output has been read. */
  async kill (signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.signal(signal)
    while (living.has(this.#process)) await once(this.#events, 'change')
  }

  #onLine (line: string): void {
    if (this.#lines.push(line) > linesKept) this.#lines.shift()
    this.#events.emit('change')
  }
}
