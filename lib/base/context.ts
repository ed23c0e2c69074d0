import type { Environment } from './env.ts'

/** Calls a function in a captured async context, with its AsyncLocalStorage values. */
export type Context = <Result>(fn: () => Result) => Result

// Not imported: browsers have no async context.
const AsyncResource = globalThis.process?.getBuiltinModule?.('node:async_hooks').AsyncResource

/** The context of the caller. Unlike an AsyncLocalStorage of our own, this does not slow down promises. */
export function captureContext (): Context {
  if (AsyncResource === undefined) return fn => fn()
  const resource = new AsyncResource('quorum-level')
  return fn => resource.runInAsyncScope(fn)
}

/** Wraps `env` so that timers run in `context`, and do not retain their caller's context. */
export function inContext (env: Environment, context: Context): Environment {
  return {
    now: () => env.now(),
    wall: () => env.wall(),
    setTimer: (fn, delayMs, keepsAlive, idleMs) => context(() => env.setTimer(fn, delayMs, keepsAlive, idleMs)),
    nextTurn: fn => { context(() => { env.nextTurn(fn) }) },
    randomBytes: length => env.randomBytes(length)
  }
}
