/** Decides and writes the next state of a running job. */
import { outliveDeaths } from './dead-letters.ts'
import type { QueueDraft } from './draft.ts'
import { isPermanent, stackOf, textOf } from './errors.ts'
import type { StoredJob } from './job.ts'
import { parseJob, publicJob, refunded, spentAttempts } from './job.ts'
import type { Destination } from './moves.ts'
import { holdsId, putDead, release, requeue } from './moves.ts'
import type { Storage } from './storage.ts'
import type { Rate } from './types.ts'

export interface Policy {
  readonly attempts: number
  readonly retrySharedCrashes: boolean
  readonly backoffMs: number
  readonly backoffMaxMs: number
  readonly leaseMs: number
  readonly keepDeadMs: number
  readonly keepDoneMs: number
  readonly rate: Rate | undefined
}

/** A job that a worker has claimed. A transaction may end the job only if `key` still exists, so it ends only once. */
export interface Claim {
  readonly key: string
  readonly text: string
  /** The parsed job. The handler may mutate its payload, so parse `text` again before storing the job. */
  readonly job: StoredJob
}

/** The outcome of a running job: its next state, and its updated fields. */
export interface JobEnding {
  /** The database key of the running job. */
  readonly key: string
  readonly to: Destination
  readonly job: StoredJob
  readonly delayMs?: number
}

/** A short substitute for a job's error text, used after the database has refused to store the job. */
const SHORT_ERROR = 'Too large to keep'
/** After this many `onDead` failures, the job dies anyway, so that the alert for dead jobs fires. */
export const ON_DEAD_TRIES = 10

export class EndingRules {
  readonly #storage: Storage
  readonly #policy: Policy

  constructor (storage: Storage, policy: Policy) {
    this.#storage = storage
    this.#policy = policy
  }

  success ({ key, text, job }: Claim): JobEnding {
    const to = this.#policy.keepDoneMs === 0 ? 'deleted' : 'done'
    const ended = to === 'deleted' ? job : parseJob(key, text)
    const { watchedIds } = this.#storage
    // If a newer job waits for a generated id, clear `dueKey`, so that `holdsId()` is true. This ending then enqueues
    // the newer job, which would otherwise wait for the supervisor's next poll.
    const isAwaited = watchedIds.size > 0 && !holdsId(job) && watchedIds.has(job.id)
    return { key, to, job: isAwaited ? { ...ended, dueKey: undefined } : ended }
  }

  failure ({ key, text }: Claim, error: unknown): JobEnding {
    const job = { ...parseJob(key, text), crashes: undefined, error: textOf(error), stack: stackOf(error) }
    if (isPermanent(error) || spentAttempts(job) >= this.#policy.attempts) return this.death(key, job)
    return { key, to: 'retry', job, delayMs: this.#backoffMs(spentAttempts(job)) }
  }

  postponement ({ key, text }: Claim, delayMs: number): JobEnding {
    return { key, to: 'retry', job: { ...refunded(parseJob(key, text)), crashes: undefined }, delayMs }
  }

  refund ({ key, job }: Claim): JobEnding {
    return { key, to: 'returned', job: refunded(job) }
  }

  death (key: string, job: StoredJob): JobEnding {
    const error = job.error ?? 'Its last lease has expired'
    return { key, to: 'dead', job: { ...job, error, diedAt: Math.floor(this.#storage.clock.now()) } }
  }

  /** The ending after `onDead` has failed: a retry of `onDead` without the handler, or death after `ON_DEAD_TRIES`. */
  onDeadFailure ({ key, job }: JobEnding, error: unknown): JobEnding {
    const onDeadFailures = (job.onDeadFailures ?? 0) + 1
    const failed = { ...job, diedAt: undefined, onDeadFailures, onDeadError: textOf(error) }
    if (onDeadFailures >= ON_DEAD_TRIES) return this.death(key, failed)
    return { key, to: 'retry', job: failed, delayMs: this.#backoffMs(onDeadFailures) }
  }

  /** Shrinks a job's error details, for a retry after the database has refused to store its outcome. */
  smaller (ending: JobEnding): JobEnding {
    const { stack, ...job } = ending.job
    if (stack !== undefined || job.error === undefined) return { ...ending, job }
    return { ...ending, job: { ...job, error: SHORT_ERROR, onDeadError: job.onDeadError && SHORT_ERROR } }
  }

  /**
   * Moves a running job to its next state. Resolves with a requeued job's new place, if `requeue()` gives one. For
   * speed, returns no promise if nothing needs to be read.
   */
  write (draft: QueueDraft, { key, to, job, delayMs }: JobEnding): Promise<string | void> | undefined {
    draft.del(key)
    if (to === 'retry' || to === 'returned') return requeue(draft, job, delayMs)
    if (to === 'dead') return putDead(draft, job, this.#policy.keepDeadMs)
    if (to === 'done') {
      const done = { ...publicJob(job), doneAt: Math.floor(this.#storage.clock.now()) }
      draft.put(this.#storage.donePrefix + job.id, JSON.stringify(done), this.#policy.keepDoneMs)
    }
    if (job.hasDeaths === true) {
      return outliveDeaths(draft, job.id, this.#policy.keepDeadMs).then(() => release(draft, job))
    }
    return holdsId(job) ? release(draft, job) : undefined
  }

  #backoffMs (failures: number): number {
    const { backoffMs, backoffMaxMs } = this.#policy
    return Math.min(backoffMaxMs, backoffMs * 2 ** Math.min(failures - 1, 50)) * (1 - this.#storage.random() / 4)
  }
}
