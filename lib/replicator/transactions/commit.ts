import { codes, ReplicatorError } from '../../base/errors.ts'
import type { ReadSet } from '../../core/model/read-set.ts'
import { NO_LINE } from '../../core/model/read-set.ts'
import { readsAt } from '../../database/read-tracker.ts'
import { DEADLINE_SHARE } from './call.ts'
import type { CallResult, ReadSnapshot, TransactionsHost } from './run.ts'
import { TransactionRun } from './run.ts'

/** Runs that share one entry of the log. */
interface Entry {
  /** Its outcome is theirs. */
  readonly writers: TransactionRun[]
  /** They write nothing, and have seen what it writes: their results hold if it commits. */
  readonly readers: TransactionRun[]
  readonly key: string
  deadline: number
}

/** For these, one run of a group may be refused, or all together be too much: then each tries by itself. */
const retryAloneCodes = new Set<unknown>([codes.tooLarge, codes.notSupported, codes.timeout])

/**
 * Submits runs that were made one on the result of the other, in one round trip. The first entry has the reads of all,
 * and each further one commits only right behind the one before. So each idempotency key and each deadline can have an
 * entry of its own. Gives the ending of each run; null: it has to run again.
 */
export function commit (
  host: TransactionsHost, runs: readonly TransactionRun[], state: ReadSnapshot, claimMs: number
): Array<Promise<CallResult | null>> {
  const { entries, free } = toEntries(host, runs, state)
  const endings = free.map(run => end(run, run.result))
  if (entries.length === 0) return endings
  const reads = readsAt(runs.slice(free.length).map(({ view }) => view.reads), state, claimMs)
  const byRun = new Map<TransactionRun, Promise<CallResult | null>>()
  entries.forEach((entry, i) => {
    const own: ReadSet = i === 0 ? reads : { line: NO_LINE, position: 0, keys: [], ranges: [], favourMs: 0 }
    const linked = entries.length === 1 ? own : { ...own, link: { number: host.nextLink(), follows: i > 0 } }
    const submitted = host.submit(TransactionRun.operationsOf(entry.writers), entry.key, linked, entry.deadline)
    for (const run of entry.writers) byRun.set(run, endWriter(host, run, submitted, state, runs.length > 1))
    for (const run of entry.readers) byRun.set(run, endReader(run, submitted))
  })
  return [...endings, ...runs.slice(free.length).map(run => byRun.get(run) as Promise<CallResult | null>)]
}

/** `free`: the first runs, if they write nothing. What a snapshot shows was all there at one moment. */
function toEntries (
  host: TransactionsHost, runs: readonly TransactionRun[], state: ReadSnapshot
): { entries: Entry[], free: TransactionRun[] } {
  const now = host.env.now()
  const entries: Entry[] = []
  const free: TransactionRun[] = []
  for (const run of runs) {
    const { idempotencyKey, deadline, isRepeated } = run.call
    // One that has thrown has not taken effect, and may be called again.
    const key = 'error' in run.result ? '' : idempotencyKey
    const last = entries.at(-1)
    const standsAlone = state.snapshot !== null && !isStaleWrite(host, run)
    const isReader = !run.writes && !isRepeated && (standsAlone || (last !== undefined && key === ''))
    if (isReader) (last?.readers ?? free).push(run)
    else if (key === '' && last?.key === '' && isNear(deadline - now, last.deadline - now)) {
      last.writers.push(run)
      last.deadline = Math.min(last.deadline, deadline)
    } else entries.push({ writers: [run], readers: [], key, deadline })
  }
  return { entries, free }
}

/** Whether the run is a write that may have missed what was acknowledged before its call. */
function isStaleWrite ({ isObserver }: TransactionsHost, { view, call }: TransactionRun): boolean {
  const isWrite = view.isWrite || view.isEnsuring
  return isObserver === true && isWrite && call.idempotencyKey === '' && !call.hasLoggedConflict
}

function isNear (leftMs: number, otherMs: number): boolean {
  return leftMs === otherMs || Math.abs(leftMs - otherMs) <= DEADLINE_SHARE * Math.min(leftMs, otherMs)
}

async function endWriter (
  host: TransactionsHost, run: TransactionRun, submitted: Promise<boolean>, state: ReadSnapshot, isShared: boolean
): Promise<CallResult | null> {
  try {
    if (!await submitted) return await end(run, run.result)
    run.discard('An earlier call has taken effect')
    return await end(run, { value: undefined })
  } catch (error) {
    const { code, outcome } = error as Partial<ReplicatorError>
    if (error instanceof ReplicatorError && error.code === codes.conflict) {
      if (state.isOfThisView) run.call.onConflict(host.healthCheck())
      run.call.hasLoggedConflict = true
    } else if (isShared && outcome === 'aborted' && retryAloneCodes.has(code)) run.call.mayGroup = false
    else return await end(run, { error })
    return run.discard()
  }
}

/** It has written nothing, so it may run again whatever became of the entry, and need not outwait its own time. */
async function endReader (run: TransactionRun, submitted: Promise<boolean>): Promise<CallResult | null> {
  const holds = await run.call.within(submitted).then(isRepeated => !isRepeated, () => false)
  return holds ? await end(run, run.result) : run.discard()
}

async function end (run: TransactionRun, ending: CallResult): Promise<CallResult> {
  await run.settle(ending)
  return ending
}
