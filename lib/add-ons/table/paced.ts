import type { Environment } from '../../base/env.ts'
import { nextTurnOf } from '../../base/wait.ts'

/** How long the calls of a function may block the event loop, besides the last one. */
const SLICE_MS = 20

/**
 * Wraps a function that is called for many rows at once. If those calls take long, it spreads them over turns of the
 * event loop, in their order, so that the node keeps its lease.
 */
export function paced<Argument> (env: Environment, fn: (argument: Argument) => unknown): typeof fn {
  let busyMs = 0
  let waiting = 0
  let previous: Promise<unknown> = Promise.resolve()

  function call (argument: Argument): unknown {
    const start = env.now()
    try {
      return fn(argument)
    } finally {
      busyMs += env.now() - start
    }
  }

  return argument => {
    if (waiting === 0 && busyMs < SLICE_MS) return call(argument)
    waiting++
    const turn = previous.then(async () => {
      if (busyMs < SLICE_MS) return
      await nextTurnOf(env)
      busyMs = 0
    })
    const result = turn.then(() => {
      waiting--
      return call(argument)
    })
    // The next call waits until this one has begun, and not for its result.
    previous = turn.then()
    return result
  }
}
