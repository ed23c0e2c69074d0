import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'

/** A child process, with all that it has printed. */
export class Program {
  output = ''
  /** The exit code, or the name of the signal. Null while it runs. */
  result: number | string | null = null
  readonly ended: Promise<void>
  readonly #child: ChildProcess

  constructor (command: string, args: readonly string[], env: NodeJS.ProcessEnv, cwd?: string) {
    this.#child = spawn(command, args, { env, cwd, stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [this.#child.stdout, this.#child.stderr]) stream?.on('data', data => { this.output += data })
    this.ended = once(this.#child, 'exit').then(
      async ([code, signal]) => {
        // After a signal, children of a shell may hold its pipes for much longer.
        if (signal === null && this.#child.stdout?.closed === false) await once(this.#child, 'close')
        this.result = code ?? signal
      },
      (error: Error) => { this.result = error.message }
    )
  }

  stop (signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#child.kill(signal)
    return this.ended
  }
}
