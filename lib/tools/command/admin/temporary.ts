import { rmSync } from 'node:fs'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

const actions = new Set<() => void>()

/** Runs `fn`, and then removes `path`, even if a signal or closed pipe ends the process. */
export async function withTemporary<Result> (path: string, fn: () => Promise<Result>): Promise<Result> {
  const remove = (): void => { rmSync(path, { recursive: true, force: true, maxRetries: 3 }) }
  try {
    return await withExitHook(remove, fn)
  } finally {
    remove()
  }
}

/** Runs `fn`. If a signal or a closed pipe ends the process meanwhile, `action` runs first. */
export async function withExitHook<Result> (action: () => void, fn: () => Promise<Result>): Promise<Result> {
  if (actions.size === 0) listen('on')
  actions.add(action)
  try {
    return await fn()
  } finally {
    actions.delete(action)
    if (actions.size === 0) listen('off')
  }
}

function listen (method: 'on' | 'off'): void {
  process[method]('exit', runActions)
  for (const signal of SIGNALS) process[method](signal, onSignal)
}

function onSignal (signal: NodeJS.Signals): void {
  listen('off')
  runActions()
  // Re-raise the signal for the shell to see. Windows receives SIGHUP when its console closes, but cannot send it.
  process.kill(process.pid, signal === 'SIGHUP' && process.platform === 'win32' ? 'SIGTERM' : signal)
}

function runActions (): void {
  for (const action of [...actions].reverse()) action()
}
