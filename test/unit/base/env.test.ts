import tape from 'tape'
import { realEnvironment } from '../../../lib/base/env.ts'

const timeout = 30_000

/** Time-outs of Node.js run at once if they are to last longer. */
const longest = 2 ** 31 - 1

interface Waiting {
  readonly run: () => void
  readonly ms: number
}

tape('a timer lasts as long as it was asked to, however long that is', { timeout }, async (t) => {
  let waiting: Waiting[] = []
  const real = { setTimeout: globalThis.setTimeout, clearTimeout: globalThis.clearTimeout }
  const fakes = {
    setTimeout: (fn: (...args: unknown[]) => void, ms: number, ...args: unknown[]): Waiting => {
      const timer = { run: () => { fn(...args) }, ms }
      waiting.push(timer)
      return timer
    },
    clearTimeout: (timer: Waiting): void => { waiting = waiting.filter(other => other !== timer) }
  }
  try {
    Object.assign(globalThis, fakes)
    for (const delayMs of [-1, 0, 1, longest, longest + 1, 3 * longest, 1e12]) {
      let passed = 0
      let calls = 0
      realEnvironment.setTimer(() => { calls++ }, delayMs)
      for (let timer = waiting.shift(); timer !== undefined; timer = waiting.shift()) {
        if (timer.ms > longest || calls > 0) break
        passed += timer.ms
        timer.run()
      }
      t.deepEqual([passed, calls], [Math.max(0, delayMs), 1], `${delayMs} ms`)

      const timer = realEnvironment.setTimer(() => { calls++ }, delayMs)
      if (delayMs > longest) waiting.shift()?.run()
      timer.cancel()
      t.equal(waiting.length, 0, 'it can be cancelled at any time')
    }
  } finally {
    Object.assign(globalThis, real)
  }
})
