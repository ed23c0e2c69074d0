import { rmSync } from 'node:fs'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

const paths = new Set<string>()

/** Runs `fn`, and then removes the file or directory; also if a signal or a closed pipe ends the process before. */
export async function withTemporary<Result> (path: string, fn: () => Promise<Result>): Promise<Result> {
  if (paths.size === 0) listen('on')
  paths.add(path)
  try {
    return await fn()
  } finally {
    paths.delete(path)
    if (paths.size === 0) listen('off')
    remove(path)
  }
}

function listen (method: 'on' | 'off'): void {
  process[method]('exit', removeAll)
  for (const signal of SIGNALS) process[method](signal, onSignal)
}

function onSignal (signal: NodeJS.Signals): void {
  listen('off')
  removeAll()
  // A shell has to see that the signal has ended it. Windows gets SIGHUP when its console closes, but cannot send it.
  process.kill(process.pid, signal === 'SIGHUP' && process.platform === 'win32' ? 'SIGTERM' : signal)
}

function removeAll (): void {
  for (const path of paths) remove(path)
}

function remove (path: string): void {
  rmSync(path, { recursive: true, force: true, maxRetries: 3 })
}
