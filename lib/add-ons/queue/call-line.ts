/** Makes the calls without `tx` that one process makes on one job or schedule take effect in their order. */
import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import { BACKLOG_MIN, Call, DEADLINE_SHARE, QueueProgress } from '../../replicator/transactions/call.ts'
import type { Progress } from '../../replicator/transactions/deadline.ts'
import type { Handle } from '../handle/index.ts'

const lines = new WeakMap<object, CallLine>()

/** Returns the line of a database, which all its queue objects share. */
export function callLineOf (handle: Handle): CallLine {
  let line = lines.get(handle.db)
  if (line === undefined) lines.set(handle.db, line = new CallLine(handle))
  return line
}

type Run<Result> = (options?: TransactionOptions) => Promise<Result>

const ignore = (): void => {}

/**
 * A call's wait counts towards its own timeout, which a backlog extends as it does that of a transaction. The failure
 * of a call does not fail the next one.
 */
class CallLine implements Progress {
  readonly #handle: Handle
  /** For each subject with unfinished calls: resolves when all of them have finished. */
  readonly #ends = new Map<string, Promise<unknown>>()
  readonly #backlog = new QueueProgress()
  #unfinished = 0

  constructor (handle: Handle) {
    this.#handle = handle
  }

  get progressAt (): number {
    return Math.max(this.#backlog.progressAt, this.#handle.pipeline?.progressAt ?? -Infinity)
  }

  /** Calls `run` after the earlier calls on `subject`, and once `input` has resolved, if it is a promise. */
  run<Result> (subject: string, input: unknown, run: Run<Result>): Promise<Result> {
    const { env } = this.#handle
    const calledAt = env.now()
    const earlier = this.#ends.get(subject)
    const mustWait = earlier !== undefined || input instanceof Promise
    const result = mustWait ? this.#runAfter(Promise.all([earlier, input]), run) : run()
    const onCommit = (): void => {
      if (this.#unfinished > BACKLOG_MIN) this.#backlog.onCommit(calledAt, env.now())
    }
    const end: Promise<unknown> = result.then(onCommit, ignore).then(async () => {
      if (--this.#unfinished <= BACKLOG_MIN) this.#backlog.endBacklog()
      // A call that has failed while it waited must not let the next one overtake an earlier one.
      await earlier
      if (this.#ends.get(subject) === end) this.#ends.delete(subject)
    })
    this.#unfinished++
    this.#ends.set(subject, end)
    return result
  }

  /** Starts the timeout of a call that waits for `what`. The caller must close the result. */
  beginWait (what: string, options: TransactionOptions = {}): Call {
    const { env, writeTimeoutMs } = this.#handle
    const waitingFor = (): string => this.#handle.outage(0)?.waitingFor ?? `it has waited for ${what}`
    return new Call(env, ignore, options, writeTimeoutMs, waitingFor)
  }

  /** The options that give a transaction the rest of a call's time. */
  optionsAfter (call: Call): TransactionOptions | undefined {
    const { env, writeTimeoutMs } = this.#handle
    const leftMs = Math.max(1, Math.ceil(call.deadline - env.now()))
    // Keep the default timeout if little of it was spent, because a backlog never extends an explicit one.
    return leftMs > (1 - DEADLINE_SHARE) * writeTimeoutMs ? undefined : { timeoutMs: leftMs }
  }

  async #runAfter<Result> (ready: Promise<unknown>, run: Run<Result>): Promise<Result> {
    const call = this.beginWait('its schema, or for an earlier call with the same id')
    try {
      await call.waitInBacklog(this, ready)
    } finally {
      call.close()
    }
    return await run(this.optionsAfter(call))
  }
}
