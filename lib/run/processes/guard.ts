/**
 * The parent of the program's command, bundled into `guard.cjs`. It kills the program if the supervisor ends or falls
 * silent. It counts its own ticks, so a freeze of the whole machine is no silence.
 */
import { spawn } from 'node:child_process'
import { closeSync, existsSync, fstatSync, readdirSync, rmSync } from 'node:fs'
import type { Launch } from '../carrier.ts'
import { markerOf } from '../carrier.ts'
import { Processes } from './processes.ts'

/** The supervisor's first message. */
export interface Start extends Launch {
  /** The term's folder. */
  readonly folder: string
}
/** Each later message: for how many seconds the program may run without another. With false, there is no limit. */
export type Beat = number | false
/** How the command has ended. `code` is null unless it has exited by itself. */
export interface Exit {
  /** Such as `has exited with code 1`. */
  readonly description: string
  /** Only for the log, because it may name a path. */
  readonly cause?: string
  readonly code: number | null
}
export type Report = { readonly pid: number } | Exit

function report (message: Report): void { process.send?.(message, () => {}) }

/** LevelDB leaves the node's files open in a child. */
function closeInheritedFiles (): void {
  const folder = ['/proc/self/fd', '/dev/fd'].find(existsSync)
  for (const fd of folder === undefined ? [] : readdirSync(folder).map(Number)) {
    try {
      if (fd > 2 && fstatSync(fd).isFile()) closeSync(fd)
    } catch {
      // The listing's own descriptor is closed already.
    }
  }
}

function guard ({ file, args, env, folder }: Start): void {
  const processes = new Processes(markerOf(folder))
  const command = spawn(file, args, { detached: true, stdio: 'inherit', env })
  command.on('error', ({ message }) => { report({ description: 'could not be started', cause: message, code: null }) })
  command.on('exit', (code, signal) => {
    report({ description: signal === null ? `has exited with code ${code}` : `was ended by ${signal}`, code })
  })
  if (command.pid === undefined) return
  report({ pid: processes.session = command.pid })

  let allowed: Beat = false
  let silent = 0
  process.on('message', (beat: Beat) => {
    allowed = beat
    silent = 0
  })
  const ticker = setInterval(() => {
    if (allowed === false || ++silent <= allowed) return
    report({ description: `was killed, because its supervisor had been silent for ${allowed} s`, code: null })
    clearInterval(ticker)
    processes.kill()
  }, 1000)

  function onSupervisorEnd (): void {
    processes.kill()
    rmSync(folder, { recursive: true, force: true })
    process.exit()
  }
  if (process.connected) process.on('disconnect', onSupervisorEnd)
  else onSupervisorEnd()
}

closeInheritedFiles()
// A service manager may signal every process.
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.on(signal, () => {})
process.once('message', guard)
