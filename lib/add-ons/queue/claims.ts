import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { toHex } from '../../wire/hex.ts'
import type { Lease } from './leases.ts'
import { leaseKey, RETURNED_MAX, returnJobs, runningPrefix } from './leases.ts'
import type { Operation, Storage } from './storage.ts'
import { BATCH_CHARS, charsOf, digitsOf, parseJob, parseObject, timeOf, within } from './storage.ts'
import type { Results } from './types.ts'

export interface Policy {
  readonly attempts: number
  readonly backoffMs: number
  readonly backoffMaxMs: number
  readonly leaseMs: number
  readonly keepDeadMs: number
}

/** A running job as it is stored. Only a transaction that finds `key` may end it. */
export interface Claim {
  readonly key: string
  readonly text: string
}

/** A claim, and the writes that end its job. */
export interface Ending {
  readonly key: string
  readonly operations: readonly Operation[]
  /** What to write instead if the database refuses these. */
  readonly smaller?: () => Ending
}

export interface Exchanged {
  /** For each ending, whether its claim was still there. */
  readonly ended: readonly boolean[]
  readonly claims: readonly Claim[]
  /** The due keys that are gone now. */
  readonly gone: readonly string[]
  /** Another worker has wanted some of the same jobs. */
  readonly wasRace: boolean
}

/** With this error, a waiting or dead job is no larger than it was while it ran. */
const SHORT_ERROR = 'Too large to keep'

/** The writes of one worker. Apart from `renew()` and `complete()`, one runs at a time. */
export class Claims {
  readonly worker: string
  /** The lease may be stored. */
  hasLease = false
  readonly #storage: Storage
  readonly #policy: Policy
  readonly #leaseKey: string
  readonly #prefix: string
  /** The due keys of jobs that are claimed without their error. */
  readonly #shrunk = new Set<string>()
  #count = 0
  #renewals = 0
  /** The first key that a transaction with an unknown outcome may have claimed. */
  #doubted: string | null = null

  constructor (storage: Storage, policy: Policy) {
    this.worker = toHex(storage.env.randomBytes(8))
    this.#storage = storage
    this.#policy = policy
    this.#leaseKey = leaseKey(storage, this.worker)
    this.#prefix = runningPrefix(storage, this.worker)
  }

  /** Call `recover()` before claiming more. */
  get isInDoubt (): boolean { return this.#doubted !== null }

  /** The database may have claims of this worker that it has ended before, as after a restore. */
  doubtAll (): void {
    this.#doubted = this.#prefix
    this.hasLease = true
  }

  success ({ key }: Claim, id: string, dueKey: string): Ending {
    const operations: Operation[] = [{ type: 'del', key }]
    this.#storage.freeId(operations, { id, dueKey, payload: undefined, attempts: 0 })
    return { key, operations }
  }

  failure ({ key, text }: Claim, error: string, isFinal: boolean): Ending {
    const [storage, { attempts, backoffMs, backoffMaxMs, keepDeadMs }] = [this.#storage, this.#policy]
    // Parsed again, because the handler may have changed its payload.
    const job = { ...parseJob(key, text), error }
    const operations: Operation[] = [{ type: 'del', key }]
    const delayMs = Math.min(backoffMaxMs, backoffMs * 2 ** Math.min(job.attempts - 1, 50))
    if (isFinal || job.attempts >= attempts) storage.putDead(operations, job, keepDeadMs)
    else storage.requeue(operations, job, storage.env.wall() + delayMs * (1 - storage.random() / 4))
    return { key, operations, smaller: () => this.failure({ key, text }, SHORT_ERROR, isFinal) }
  }

  /** For a job that has not started. */
  refund ({ key, text }: Claim): Ending {
    const [job, operations] = [parseJob(key, text), [{ type: 'del', key }] as Operation[]]
    this.#storage.requeue(operations, { ...job, attempts: job.attempts - 1 }, timeOf(job.dueKey ?? ''))
    return { key, operations }
  }

  /** Makes the next claim of this job smaller. False if that has been tried. */
  shrink (dueKey: string): boolean {
    if (this.#shrunk.delete(dueKey)) return false
    this.#shrunk.add(dueKey)
    return true
  }

  /**
   * Ends jobs and claims others, in one transaction. Only `slots` of them start at once. A crash would cost the others
   * an attempt that never began, so those must be first attempts, and not the last.
   */
  async exchange (endings: readonly Ending[], dueKeys: readonly string[], slots: number): Promise<Exchanged> {
    const [storage, first] = [this.#storage, this.#count]
    const wanted = dueKeys.length === 0 ? [] : [this.#leaseKey, ...dueKeys.map(key => storage.due + key)]
    this.#count += dueKeys.length
    try {
      const exchanged = await storage.transaction(async tx => {
        // One call costs less than two, although it brings the values of the jobs that end.
        const values = await storage.get(tx, [...endings.map(({ key }) => key), ...wanted])
        const ended = values.splice(0, endings.length).map(value => value !== undefined)
        const [lease, ...texts] = values
        const operations = endings.flatMap((ending, i) => ended[i] === true ? ending.operations : [])
        const { claims, gone } = this.#claim(operations, dueKeys, texts, first, slots)
        // No job runs without a stored lease: that is how other workers find it.
        if (claims.length > 0 && parseObject(lease ?? 'null')?.misses !== 0) this.#putLease(operations)
        await storage.write(tx, operations)
        return { ended, claims, gone, wasRace: texts.includes(undefined) }
      })
      this.hasLease ||= exchanged.claims.length > 0
      for (const dueKey of exchanged.gone) this.#shrunk.delete(dueKey)
      return exchanged
    } catch (error) {
      if (dueKeys.length > 0 && (error as { outcome?: unknown }).outcome !== 'aborted') {
        this.#doubted ??= this.#prefix + digitsOf(first)
        this.hasLease = true
      }
      throw error
    }
  }

  /** Finds the claims that are in doubt. Their transaction has read the lease, so it cannot commit after this. */
  async recover (): Promise<Claim[]> {
    const [storage, range] = [this.#storage, { ...within(this.#prefix), gte: this.#doubted ?? this.#prefix }]
    const entries = await storage.transaction(async tx => {
      await storage.write(tx, this.#putLease([]))
      return await storage.entries(tx, range)
    })
    this.#doubted = null
    return entries.map(([key, text]) => ({ key, text }))
  }

  /** Ends one job together with its results. False: the claim was gone, and nothing is written. */
  async complete ({ key, operations }: Ending, results: Results, signal: AbortSignal): Promise<boolean> {
    const storage = this.#storage
    return await storage.transaction(async (tx: Transaction) => {
      const [isHeld] = await storage.has(tx, [key])
      if (isHeld !== true) return false
      // First, so that the results can add a job with the same id.
      await storage.write(tx, [...operations])
      await results(tx)
      return true
    }, { signal })
  }

  /** A plain write, which no challenge can make conflict. */
  renew (): Promise<void> {
    return this.#storage.write(undefined, this.#putLease([]))
  }

  areHeld (keys: string[]): Promise<boolean[]> {
    return this.#storage.read(tx => this.#storage.has(tx, keys))
  }

  /** Gives back all claims, with their attempts, and deletes the lease. */
  async release (): Promise<void> {
    const storage = this.#storage
    while (this.hasLease) {
      this.hasLease = !await storage.batch(RETURNED_MAX, (tx, limit) =>
        returnJobs(storage, tx, this.worker, 'released', limit))
    }
    this.#doubted = null
  }

  #claim (
    operations: Operation[], dueKeys: readonly string[], texts: ReadonlyArray<string | undefined>,
    first: number, slots: number
  ): { claims: Claim[], gone: string[] } {
    const [storage, { attempts, keepDeadMs }] = [this.#storage, this.#policy]
    const [claims, gone] = [[] as Claim[], [] as string[]]
    let chars = charsOf(operations)
    for (const [i, dueKey] of dueKeys.entries()) {
      const [found, { length }] = [texts[i], operations]
      if (found !== undefined && length > 0 && chars + found.length > BATCH_CHARS) break
      const job = found === undefined ? undefined : parseJob(dueKey, found)
      if (job !== undefined && claims.length >= slots && (job.attempts > 0 || attempts === 1)) break
      gone.push(dueKey)
      if (job === undefined) continue
      storage.delWaiting(operations, dueKey)
      const isShrunk = this.#shrunk.has(dueKey)
      if (job.attempts >= attempts) {
        const error = isShrunk ? SHORT_ERROR : job.error ?? 'Its last lease has expired'
        storage.putDead(operations, { ...job, error, dueKey }, keepDeadMs)
      } else {
        const key = this.#prefix + digitsOf(first + i)
        const text = JSON.stringify({ ...job, ...isShrunk && { error: undefined }, attempts: job.attempts + 1, dueKey })
        operations.push({ type: 'put', key, value: text })
        claims.push({ key, text })
      }
      chars += charsOf(operations, length)
    }
    return { claims, gone }
  }

  #putLease (operations: Operation[]): Operation[] {
    const [{ leaseMs }, renewedAt] = [this.#policy, Math.floor(this.#storage.env.wall())]
    const lease: Lease = { leaseMs, renewedAt, renewals: this.#renewals++, misses: 0 }
    operations.push({ type: 'put', key: this.#leaseKey, value: JSON.stringify(lease) })
    this.#storage.register(operations)
    return operations
  }
}
