/** A job queue with leases, retries and dead letters. It needs no other file of the example: copy it. */
import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import type { AnyLevel, Replicator, Transaction } from 'quorum-level'

export interface Job<Payload> {
  /** The same in all attempts: give it to outside systems as an idempotency key. */
  id: string
  payload: Payload
  /** How often it was taken, this time included. */
  attempts: number
  /** Why the last attempt has failed. */
  error?: string
}

/** A job that was taken. Its key is the lease: whoever takes the job next moves it to another. */
export interface Lease<Payload> {
  key: string
  job: Job<Payload>
}

/** Writes the results of a job, in the transaction that completes it. */
export type Results = (tx: Transaction) => unknown

export type Handler<Payload> = (job: Job<Payload>) => Promise<Results | undefined>

const defaults = {
  /** After this long, another worker may take the job. Choose more than the longest job plus the skew of your clocks. */
  leaseMs: 30_000,
  attemptsMax: 5,
  /** The pause after the first failure. It doubles with each further one. */
  retryMs: 1000,
  /** Gets the errors of the database, after which a worker goes on. */
  onError: (error: Error): void => { console.error(`A worker waits: ${error.message}`) },
  /** Tests replace these with virtual time. `sleep` ends early when its signal aborts. */
  now: (): number => Date.now(),
  sleep: (ms: number, signal: AbortSignal): Promise<void> => delay(ms, undefined, { signal }).catch(() => {})
}

export type QueueOptions = Partial<typeof defaults>

/** A worker looks at least this often, in case its clock was set. */
const SLEEP_MS_MAX = 60_000

/**
 * Jobs are sorted by when they are due, and a taken job is due again when its lease ends. So it stays in the queue until
 * it is complete, wherever its worker dies. Clocks only decide when a job runs, never who may complete it.
 */
export class Queue<Payload> {
  readonly due: AnyLevel<string, Job<Payload>>
  /** Jobs that have used up their attempts, by id. */
  readonly dead: AnyLevel<string, Job<Payload>>
  readonly #replicator: Replicator
  readonly #options: typeof defaults

  constructor (replicator: Replicator, name: string, options: QueueOptions = {}) {
    this.due = replicator.db.sublevel<string, Job<Payload>>([name, 'due'], { valueEncoding: 'json' })
    this.dead = replicator.db.sublevel<string, Job<Payload>>([name, 'dead'], { valueEncoding: 'json' })
    this.#replicator = replicator
    this.#options = { ...defaults, ...options }
  }

  /** The job exists if, and only if, the transaction commits. */
  add (tx: Transaction, payload: Payload, delayMs = 0): void {
    this.#schedule(tx, { id: randomUUID(), payload, attempts: 0 }, delayMs)
  }

  /** Gives a dead job all its attempts again. Resolves with whether there is one with this id. */
  async revive (id: string): Promise<boolean> {
    return await this.#replicator.transaction(async tx => {
      const job = await tx.get(id, { db: this.dead })
      if (job === undefined) return false
      tx.del(id, { db: this.dead })
      this.#schedule(tx, { ...job, attempts: 0 }, 0)
      return true
    })
  }

  /** Runs one job at a time, until `signal` aborts and the last one has ended. Call it as often as you want workers. */
  async work (handle: Handler<Payload>, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await this.#work(handle, signal)
      } catch (error) {
        if (signal.aborted && (error as { code?: string }).code === 'LEVEL_ABORTED') return
        this.#options.onError(error as Error)
        await this.#options.sleep(1000, signal)
      }
    }
  }

  /** Resolves with a lease, or with how many milliseconds to wait before asking again. */
  async take (): Promise<Lease<Payload> | number> {
    const { leaseMs, attemptsMax, now } = this.#options
    return await this.#replicator.transaction(async tx => {
      const [first] = await tx.iterator({ db: this.due, limit: 1 }).all()
      if (first === undefined) return Infinity
      const [key, found] = first
      const waitMs = parseInt(key, 10) - now()
      if (waitMs > 0) return waitMs
      tx.del(key, { db: this.due })
      // An attempt counts when it begins, so a job that kills its workers ends here.
      if (found.attempts >= attemptsMax) {
        tx.put(found.id, { ...found, error: 'Its last lease has expired' }, { db: this.dead })
        return 0
      }
      const job = { ...found, attempts: found.attempts + 1 }
      return { key: this.#schedule(tx, job, leaseMs), job }
    })
  }

  /** Removes the job and writes its results, at once. False: the lease was lost, and nothing is written. */
  async complete (lease: Lease<Payload>, results?: Results): Promise<boolean> {
    return await this.#end(lease, async tx => { await results?.(tx) })
  }

  /** Schedules a retry, or makes the job a dead letter. False: the lease was lost. */
  async fail (lease: Lease<Payload>, error: unknown): Promise<boolean> {
    const { attemptsMax, retryMs } = this.#options
    const job = { ...lease.job, error: String(error) }
    return await this.#end(lease, async tx => {
      if (job.attempts >= attemptsMax) tx.put(job.id, job, { db: this.dead })
      else this.#schedule(tx, job, retryMs * 2 ** Math.min(job.attempts - 1, 20))
    })
  }

  async #end ({ key }: Lease<Payload>, write: (tx: Transaction) => Promise<void>): Promise<boolean> {
    return await this.#replicator.transaction(async tx => {
      if (!await tx.has(key, { db: this.due })) return false
      tx.del(key, { db: this.due })
      await write(tx)
      return true
    })
  }

  /** Returns the key, which no job has had before. */
  #schedule (tx: Transaction, job: Job<Payload>, delayMs: number): string {
    const dueAt = Math.floor(this.#options.now() + delayMs)
    if (!Number.isSafeInteger(dueAt) || delayMs < 0) throw new RangeError(`${delayMs} is no delay in milliseconds`)
    const key = `${String(dueAt).padStart(16, '0')}/${randomUUID()}`
    tx.put(key, job, { db: this.due })
    return key
  }

  /** Rejects when `signal` aborts, or at the first error of the database. */
  async #work (handle: Handler<Payload>, signal: AbortSignal): Promise<never> {
    const feed = this.#replicator.changes({ db: this.due, valueEncoding: 'view', signal })
    let alarm = new AbortController()
    let ended: unknown
    const watch = async (): Promise<void> => { while ((await feed.next()).done !== true) alarm.abort() }
    watch().catch(error => {
      ended = error
      alarm.abort()
    })
    try {
      for (;;) {
        if (ended !== undefined) throw ended
        // Before the look at the queue, so that no change is missed.
        alarm = new AbortController()
        const taken = await this.take()
        if (typeof taken === 'number') await this.#options.sleep(Math.min(taken, SLEEP_MS_MAX), alarm.signal)
        else await this.#run(handle, taken)
      }
    } finally {
      await feed.return?.()
    }
  }

  async #run (handle: Handler<Payload>, lease: Lease<Payload>): Promise<void> {
    try {
      const results = await handle(lease.job)
      // In JavaScript, a handler may return whatever its last call does.
      await this.complete(lease, typeof results === 'function' ? results : undefined)
    } catch (error) {
      // Also safe if nobody knows whether it was completed: only one of the two finds the lease.
      await this.fail(lease, error)
    }
  }
}
