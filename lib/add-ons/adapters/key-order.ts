/**
 * Orders one process's calls on the keys of a store. Each task is waiting, then running, and then done. It is done only
 * after all earlier tasks on its keys, so awaiting a key's last task awaits them all.
 */
import type { Environment } from '../../base/env.ts'
import { BACKLOG_MIN, QueueProgress } from '../../replicator/transactions/call.ts'
import type { Batch } from './batch.ts'

/** Some keys, or all keys with a prefix. */
export type Scope = readonly string[] | { readonly prefix: string }

/**
 * A `write` runs alone on its keys. A `read` runs beside earlier reads, and a `put` beside earlier puts, because the
 * database keeps plain writes in order.
 */
export type KeyTaskKind = 'read' | 'put' | 'write'

export interface KeyTask {
  readonly kind: KeyTaskKind
  /** The task's shared transaction, if later calls may join it. */
  readonly batch: Batch | undefined
  /** Resolves when the task starts; null from then on. */
  waiting: Promise<void> | null
  readonly done: Promise<void>
}

/** Holds only the keys with an unfinished task. */
export class KeyOrder {
  /** The progress through a large burst of calls, which extends the default timeout of those that wait. */
  readonly progress = new QueueProgress()
  readonly #env: Environment
  readonly #lastOfKey = new Map<string, KeyTask>()
  /** A task in `#lastOfKey` is always later than any prefix task that covers its key. */
  readonly #lastOfPrefix = new Map<string, KeyTask>()
  #taskCount = 0

  constructor (env: Environment) {
    this.#env = env
  }

  lastOf (key: string): KeyTask | undefined { return this.#lastOfKey.get(key) }

  /** Resolves when the current tasks on these keys are done; null if there are none. Blocks no later task. */
  after (scope: Scope): Promise<unknown> | null {
    if (this.#taskCount === 0) return null
    const earlier = this.#lastTasks(scope)
    return earlier.length === 0 ? null : Promise.all(earlier.map(({ done }) => done))
  }

  /** Lists the keys and prefixes whose tasks `after()` waits for. */
  busyIn (scope: Scope): string[] {
    const keys = 'prefix' in scope ? this.#keysWith(scope.prefix) : scope.filter(key => this.#lastOfKey.has(key))
    return [...keys, ...[...this.#lastOfPrefix.keys()].filter(prefix => overlaps(scope, prefix))]
  }

  /** Queues `work`, which may start synchronously. `work` resolves with whether it succeeded, and never rejects. */
  add (scope: Scope, kind: KeyTaskKind, work: () => Promise<boolean>, batch?: Batch): KeyTask {
    const addedAt = this.#env.now()
    const earlier = this.#lastTasks(scope)
    let finish: () => void
    const task: KeyTask = { kind, batch, waiting: null, done: new Promise(resolve => { finish = resolve }) }
    const [lastOf, names] = 'prefix' in scope ? [this.#lastOfPrefix, [scope.prefix]] : [this.#lastOfKey, scope]
    if ('prefix' in scope) for (const key of this.#keysWith(scope.prefix)) this.#lastOfKey.delete(key)
    for (const name of names) lastOf.set(name, task)
    this.#taskCount++

    const run = async (): Promise<void> => {
      task.waiting = null
      const hasSucceeded = await work()
      for (const { done } of earlier) await done
      for (const name of names) if (lastOf.get(name) === task) lastOf.delete(name)
      if (--this.#taskCount <= BACKLOG_MIN) this.progress.endBacklog()
      else if (hasSucceeded) this.progress.onCommit(addedAt, this.#env.now())
      finish()
    }
    const waits = earlier.flatMap(other => kind !== 'write' && kind === other.kind ? other.waiting ?? [] : other.done)
    if (waits.length === 0) void run()
    else task.waiting = Promise.all(waits).then(() => { void run() })
    return task
  }

  #lastTasks (scope: Scope): KeyTask[] {
    const tasks: KeyTask[] = []
    for (const key of 'prefix' in scope ? this.#keysWith(scope.prefix) : scope) {
      const task = this.#lastOfKey.get(key)
      if (task !== undefined) tasks.push(task)
    }
    for (const [prefix, turn] of this.#lastOfPrefix) if (overlaps(scope, prefix)) tasks.push(turn)
    return tasks
  }

  #keysWith (prefix: string): string[] {
    return [...this.#lastOfKey.keys()].filter(key => key.startsWith(prefix))
  }
}

function overlaps (scope: Scope, prefix: string): boolean {
  if ('prefix' in scope) return scope.prefix.startsWith(prefix) || prefix.startsWith(scope.prefix)
  return scope.some(key => key.startsWith(prefix))
}
