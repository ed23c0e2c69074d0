import { captureContext } from '../../base/context.ts'
import type { Environment } from '../../base/env.ts'
import { Conditions } from '../../base/wait.ts'

export interface TaskOptions {
  /**
   * Whether the task only reads, and must see the last write, like a backup. It is ended after the others, once new
   * writes are refused and earlier ones have settled.
   */
  readOnly?: boolean | undefined
}

interface Task {
  readonly readOnly: boolean
  /** Aborts the task's signal, in its caller's async context. */
  readonly abort: (why: Error) => void
  /** The unique function name that identifies this task in async stack traces. */
  readonly frame: string
}

let started = 0

/** The tasks of one `Run`, which a graceful shutdown waits for. */
export class Tasks {
  readonly #running = new Set<Task>()
  readonly #changed: Conditions

  constructor (env: Environment) {
    this.#changed = new Conditions(env)
  }

  count (readOnly: boolean): number {
    return [...this.#running].filter(task => task.readOnly === readOnly).length
  }

  /** Calls `fn` at once, and settles like it. */
  async run<Result> (fn: (signal: AbortSignal) => Result, readOnly: boolean): Promise<Awaited<Result>> {
    const [controller, context] = [new AbortController(), captureContext()]
    const abort = (why: Error): void => { context(() => { controller.abort(why) }) }
    const task = { readOnly, abort, frame: `task<${++started}>` }
    const named = { [task.frame]: async () => await fn(controller.signal) }
    this.#running.add(task)
    try {
      return await (named[task.frame] as () => Promise<Result>)()
    } finally {
      this.#forget(task)
    }
  }

  /** Aborts the tasks of one kind. Resolves with true when they have ended, or with false after `timeoutMs`. */
  finish (readOnly: boolean, why: Error, timeoutMs: number): Promise<boolean> {
    const tasks = [...this.#running].filter(task => task.readOnly === readOnly)
    for (const { abort } of tasks) abort(why)
    // Drop ended tasks, so that the checks take linear time in total.
    const haveEnded = (): boolean => {
      while (tasks.length > 0 && !this.#running.has(tasks.at(-1) as Task)) tasks.pop()
      return tasks.length === 0
    }
    return this.#changed.until(haveEnded, { timeoutMs })
  }

  /**
   * Aborts the task that has called the shutdown, and stops waiting for it, which would deadlock.
   *
   * The async stack trace identifies that task. An AsyncLocalStorage would slow down every promise, and leak into
   * unrelated callbacks. If the trace lacks the task, the timeout applies.
   */
  detachCaller (why: Error): void {
    if (this.#running.size === 0) return
    const stack = wholeStack()
    for (const task of this.#running) {
      if (!stack.includes(task.frame)) continue
      this.#forget(task)
      task.abort(why)
    }
  }

  #forget (task: Task): void {
    this.#running.delete(task)
    this.#changed.check()
  }
}

/**
 * Returns the function names on the call stack, including awaiting async functions. Bypasses source maps, which would
 * rename them.
 */
function wholeStack (): string {
  const { stackTraceLimit, prepareStackTrace } = Error
  const names = (_error: Error, calls: NodeJS.CallSite[]): string => calls.map(call => call.getFunctionName()).join()
  // These do nothing, instead of throwing, where Error is frozen.
  Reflect.set(Error, 'stackTraceLimit', Infinity)
  Reflect.set(Error, 'prepareStackTrace', names)
  const stack = String(new Error().stack)
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
  return stack
}
