import type { Environment } from './env.ts'

/** Calls a function in one async context: each AsyncLocalStorage has the store there that it had at the capture. */
export type Context = <Result>(fn: () => Result) => Result

// Not imported: browsers have no async context.
const AsyncResource = globalThis.process?.getBuiltinModule?.('node:async_hooks').AsyncResource

/** The context of the caller. Unlike an AsyncLocalStorage of our own, this does not slow down promises. */
export function captureContext (): Context {
  if (AsyncResource === undefined) return fn => fn()
  const resource = new AsyncResource('quorum-level')
  return fn => resource.runInAsyncScope(fn)
}

/** The same environment, whose timers belong to `context`: they neither run in that of their caller, nor keep it. */
export function inContext (env: Environment, context: Context): Environment {
  return {
    now: () => env.now(),
    wall: () => env.wall(),
    setTimer: (fn, delayMs, keepsAlive, idleMs) => context(() => env.setTimer(fn, delayMs, keepsAlive, idleMs)),
    nextTurn: fn => { context(() => { env.nextTurn(fn) }) },
    randomBytes: length => env.randomBytes(length)
  }
}
