/**
 * The order of one process's calls on the keys of a store. Each piece of work is a turn, which is first waiting, then
 * running, and then done. It is done only after all earlier turns on its keys, so a key's last turn stands for all.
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
  /** The shared transaction that the turn runs, if later calls may join it. */
  readonly batch: Batch | undefined
  /** Resolves when the turn is running; null from then on. */
  waiting: Promise<void> | null
  readonly done: Promise<void>
}

/** Holds only the keys that have a turn under way. */
export class KeyOrder {
  /** The progress through a large burst of calls, which extends the default timeout of those that wait. */
  readonly progress = new QueueProgress()
  readonly #env: Environment
  readonly #lastOfKey = new Map<string, KeyTask>()
  /** A turn of `#lastOfKey` is later than each of these that covers its key. */
  readonly #lastOfPrefix = new Map<string, KeyTask>()
  #taskCount = 0

  constructor (env: Environment) {
    this.#env = env
  }

  lastOf (key: string): KeyTask | undefined { return this.#lastOfKey.get(key) }

  /** Resolves when the present turns on these keys are done; null if there are none. It holds up no later turn. */
  after (scope: Scope): Promise<unknown> | null {
    if (this.#taskCount === 0) return null
    const earlier = this.#lastTasks(scope)
    return earlier.length === 0 ? null : Promise.all(earlier.map(({ done }) => done))
  }

  /** The keys and prefixes whose turns `after()` waits for. */
  busyIn (scope: Scope): string[] {
    const keys = 'prefix' in scope ? this.#keysWith(scope.prefix) : scope.filter(key => this.#lastOfKey.has(key))
    return [...keys, ...[...this.#lastOfPrefix.keys()].filter(prefix => overlaps(scope, prefix))]
  }

  /** Calls `work` in its turn, which may be at once. `work` resolves with whether it succeeded, and never rejects. */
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
