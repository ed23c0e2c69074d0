/** The supervisor is started in the program's place: with its NODE_OPTIONS, and perhaps as a container's process 1. */
import { findShell } from './shell.ts'

/** Keeps the program's NODE_OPTIONS while the supervisor runs without them. */
const KEPT = 'QUORUM_LEVEL_PROGRAM_NODE_OPTIONS'
/** Node.js does not reap orphans. This script does, and passes the stop signals on. */
const INIT = 'exec 3<&0; "$@" <&3 3<&- & trap "again=1; kill $!" TERM INT; ' +
  'while again=; wait $!; code=$?; [ -n "$again" ]; do :; done; exit $code'

/** Starts this process again without NODE_OPTIONS, and below a shell if it is process 1. Returns if it need not. */
export function replaceProcess (): void {
  const { NODE_OPTIONS: options = '', ...env } = process.env
  const shell = process.pid === 1 ? findShell() : undefined
  if (options === '' && shell === undefined) return
  // Not every runtime has `execve()`. The call would close a parent's channel, and Yarn's loader is in NODE_OPTIONS.
  if (process.execve === undefined || process.send !== undefined || process.versions.pnp !== undefined) {
    // A listener from the program's own preload could end the node before the program has stopped.
    process.removeAllListeners('SIGTERM').removeAllListeners('SIGINT')
    return
  }
  const init = shell === undefined ? [] : [...shell, '-c', INIT, 'quorum-level']
  const words = [...init, process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  process.execve(words[0] as string, words, { ...env, [KEPT]: options })
}

/** The supervisor's environment, without the node's secrets. */
export function programEnvironment (): NodeJS.ProcessEnv {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('QUORUM_LEVEL_')))
  return { NODE_OPTIONS: process.env[KEPT], ...env }
}
