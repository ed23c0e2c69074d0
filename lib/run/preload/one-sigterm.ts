/**
 * During the stop, a process sees one SIGTERM, although a wrapper may pass on another. This adds no listener, because
 * libraries count those, and a process without one has to die of the signal.
 */
import { existsSync } from 'node:fs'
import { constants } from 'node:os'

/** The stop has begun once `runningFile` is gone. */
export function dropRepeatedSigterm (runningFile: string): void {
  const { emit, kill } = process
  const events: NodeJS.EventEmitter = process
  let hasArrived = false
  process.emit = function (this: NodeJS.Process, ...args: unknown[]): boolean {
    // A real signal has its number as the third argument.
    if (args[0] === 'SIGTERM' && typeof args[2] === 'number') {
      if (hasArrived) return true
      hasArrived = !existsSync(runningFile)
    }
    return Reflect.apply(emit, this, args)
  } as typeof emit

  // With these hooks, Node.js makes a signal fatal again when its last listener goes, as that of `once()` does.
  const hooks = events.listeners('removeListener') as Array<(...args: unknown[]) => void>
  const runHooks = (...args: unknown[]): void => { for (const hook of hooks) hook.apply(process, args) }
  events.removeAllListeners('removeListener').on('removeListener', (name: string, listener: unknown) => {
    if (name !== 'SIGTERM' || !hasArrived) runHooks(name, listener)
  })

  // Many programs end by sending the signal to themselves.
  process.kill = function (pid, signal) {
    const isSigterm = [undefined, 'SIGTERM', constants.signals.SIGTERM].includes(signal)
    if (hasArrived && Number(pid) === process.pid && isSigterm) {
      hasArrived = false
      runHooks('SIGTERM')
    }
    return kill.call(process, pid, signal)
  }
}
