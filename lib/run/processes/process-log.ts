import type { Log } from '../log.ts'
import { send } from './processes.ts'

/**
 * Logs the process to which an operator sends signals: first the command, and then the process that opens Level, since
 * a wrapper such as npm dies of them. A job that opens Level beside that process does not replace it.
 */
export class ProcessLog {
  readonly #log: Log
  #logged: number | undefined
  #opener: number | undefined

  constructor (log: Log) { this.#log = log }

  onStarted (pid: number): void { this.#write(pid, 'program-started') }

  onOpened (pid: number): void {
    if (this.#opener !== undefined && send(this.#opener, 0)) return
    this.#opener = pid
    if (pid !== this.#logged) this.#write(pid, 'program-process')
  }

  #write (pid: number, event: string): void {
    this.#logged = pid
    this.#log.write('info', `The program runs as process ${pid}`, { event, pid })
  }
}
