import type { Environment, Timer } from '../../base/env.ts'
import { realEnvironment, TIMEOUT_MAX_MS, unrefTimer } from '../../base/env.ts'

export interface ClientEnvironment extends Environment {
  /** Whether nothing but open streams seems to keep this process alive. Absent where there is no such process. */
  readonly isFinishing?: (() => boolean) | undefined
  /** Describes this process for operators. Undefined if the runtime has no process id. */
  readonly processName?: () => string | undefined
}

type Timers = Pick<typeof globalThis, 'setTimeout' | 'clearTimeout'> & { setImmediate?: (fn: () => void) => unknown }

// Not imported: a client also runs where these modules do not exist.
const { process } = globalThis as { process?: Partial<NodeJS.Process> }
const timersModule: Timers | undefined = process?.getBuiltinModule?.('node:timers')
const clock = process?.getBuiltinModule?.('node:perf_hooks')?.performance ?? performance
const WallClock = Date

/** Active resources that show that the process still has work. */
const busyResources = new Set(['TCPServerWrap', 'Timeout'])

let realTimers: Timers | null = null

/** Returns the first real timers seen, or the current ones while only a test's fakes have been seen. */
function timers (): Timers {
  if (realTimers !== null) return realTimers
  const { setTimeout, clearTimeout, setImmediate } = timersModule ?? globalThis
  const current = { setTimeout, clearTimeout, setImmediate } as Timers
  // The fakes of node:test have other names. Those of Sinon, Jest and Vitest have the property `clock`.
  const isReal = Object.entries(current)
    .every(([name, fn]) => fn === undefined || (fn.name === name && !('clock' in fn)))
  if (isReal) realTimers = current
  return current
}
timers()

function processName (): string | undefined {
  if (!process?.pid) return undefined
  // Deno would ask for a permission.
  const host = 'Deno' in globalThis ? undefined : process.getBuiltinModule?.('node:os')?.hostname()
  return `pid ${process.pid}${host ? ` on ${host}` : ''}`
}

/** A client talks to nodes that live in real time, so it keeps its clocks and timers when a test fakes the globals. */
export const clientEnvironment: ClientEnvironment = {
  now: () => clock.now(),
  wall: () => WallClock.now(),
  setTimer (fn, delayMs, keepsAlive = true) {
    const { setTimeout, clearTimeout } = timers()
    let timer: ReturnType<typeof setTimeout>
    const wait = (leftMs: number): void => {
      const next = leftMs > TIMEOUT_MAX_MS ? () => { wait(leftMs - TIMEOUT_MAX_MS) } : fn
      timer = setTimeout(next, Math.min(leftMs, TIMEOUT_MAX_MS))
      if (!keepsAlive) unrefTimer(timer)
    }
    // Node.js prints a warning for a negative delay.
    wait(Math.max(0, delayMs))
    return { cancel () { clearTimeout(timer) } }
  },
  nextTurn (fn) {
    const { setImmediate = realEnvironment.nextTurn } = timers()
    setImmediate(fn)
  },
  randomBytes: realEnvironment.randomBytes,
  processName,
  isFinishing: process?.getActiveResourcesInfo &&
    (() => process.getActiveResourcesInfo?.().some(kind => busyResources.has(kind)) === false)
}

/** A timer that lets the event loop read its sockets before `fn`. After a pause, due timers would run first. */
export function setTimerAfterIo (env: Environment, fn: () => void, delayMs: number, keepsAlive?: boolean): Timer {
  let isCancelled = false
  const timer = env.setTimer(() => { env.nextTurn(() => { if (!isCancelled) fn() }) }, delayMs, keepsAlive)
  return {
    cancel () {
      isCancelled = true
      timer.cancel()
    }
  }
}

/** Makes timers fire after pending I/O, except those that do not keep the process alive, such as a lease's. */
export function withTimeoutsAfterIo (env: ClientEnvironment): ClientEnvironment {
  return {
    now: () => env.now(),
    wall: () => env.wall(),
    setTimer: (fn, delayMs, keepsAlive) =>
      keepsAlive === false ? env.setTimer(fn, delayMs, false) : setTimerAfterIo(env, fn, delayMs, keepsAlive),
    nextTurn: fn => { env.nextTurn(fn) },
    randomBytes: length => env.randomBytes(length),
    isFinishing: env.isFinishing
  }
}
