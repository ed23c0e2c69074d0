/**
 * Decides what the answers to `--health` mean. See "Health" in `spec/run.md`.
 *
 * | answer           | the program                                                                               |
 * |------------------|-------------------------------------------------------------------------------------------|
 * | 2xx              | passes                                                                                    |
 * | 429 after a pass | neither passes nor fails                                                                  |
 * | any other status | fails, but may serve its other routes. It is stopped gracefully, and its successor later. |
 * | none             | hangs, and is killed                                                                      |
 */
import { duration } from '../add-ons/monitor/format.ts'
import type { Time } from './awake-clock.ts'
import { AwakeClock } from './awake-clock.ts'
import type { Answer } from './health-check.ts'
import { TIMEOUT_MS } from './health-check.ts'
import { IF_SLOW, ProgramFailure } from './program-failure.ts'

const TOO_MANY_REQUESTS = 429
/** The pause between two checks. It is shorter while callers are held, and longer from a term's first 429 on. */
const PAUSE_MS = 1000
const HOLDING_PAUSE_MS = 100
const LIMITED_PAUSE_MS = 10_000
/** A program that has passed counts as unhealthy after this many failures without a pass. */
const FAILURES_MAX = 3
/** A program is on probation until it answers well to a check that begins this long after its first pass. */
const PROBATION_MS = 2000
/** The least time for which a failing status can be a part of the start. */
const HOLD_MIN_MS = 5000
/** How long a successor may have a failing status. The time doubles with each further one. */
export const PATIENCE_MIN_MS: number = 10 * 60_000
const PATIENCE_MAX_MS = 4 * 3600_000

export interface Health {
  /** Null while the program counts as healthy. It names no path. */
  readonly problem: string | null
  readonly isOnProbation: boolean
  /** Whether the problem is a status, so that the program still answers. */
  readonly hasFailingStatus?: boolean
  /** Whether callers are to reach the program despite that status, which another machine would probably have too. */
  readonly isTolerated?: boolean
  /** Whether the answer was 429, so that the program's health is unknown. */
  readonly isRateLimited?: boolean
  /** The time since the start, only with a pass that releases the held callers. A later one has waited for more. */
  readonly startMs?: number | undefined
}

/** The part of the earlier terms that the rules depend on. */
export interface HealthHistory {
  /** Whether a check has failed before this term, and no program has run since. */
  readonly awaitsRecovery: boolean
  /** The number of terms before this one that ended with a failing status. Ten minutes of running reset it. */
  readonly failingTerms: number
  /** The time that the last good start needed; 0 if unknown. */
  readonly startMs: number
}

export interface HealthWatch {
  readonly ask: () => Promise<Answer>
  readonly hangSeconds: number
  readonly history: () => HealthHistory
  readonly onHealth: (health: Health) => void
  readonly time?: Time
}

/** The failed checks since the last pass. */
interface Failures {
  count: number
  ms: number
  /** The part of `ms` since the last answer. */
  silentMs: number
}

/** Resolves with the reason to stop a program that answers. Rejects if it hangs, or when `done` aborts. */
export async function watchHealth (watch: HealthWatch, done: AbortSignal): Promise<ProgramFailure> {
  const { ask, hangSeconds, history, onHealth, time } = watch
  const clock = new AwakeClock(time)
  const hangMs = 1000 * hangSeconds
  const failures: Failures = { count: 0, ms: 0, silentMs: 0 }
  let firstPassAt: number | undefined
  let isHolding = true
  let wasLimited = false
  let isFailing = true
  for (;;) {
    const pausedAt = clock.ms
    await clock.sleep(pauseOf(isHolding, wasLimited), done)
    const askedAt = clock.ms
    const answer = await clock.count(TIMEOUT_MS, ask)
    done.throwIfAborted()
    wasLimited ||= answer === TOO_MANY_REQUESTS
    const isRateLimited = answer === TOO_MANY_REQUESTS && firstPassAt !== undefined
    if (isPass(answer) || isRateLimited) {
      const startMs = isHolding ? askedAt : undefined
      firstPassAt ??= askedAt
      isHolding = isFailing = false
      failures.silentMs = 0
      if (!isRateLimited) failures.count = failures.ms = 0
      onHealth({ problem: null, isOnProbation: askedAt - firstPassAt < PROBATION_MS, isRateLimited, startMs })
      continue
    }
    const hasAnswered = typeof answer === 'number'
    // Nothing shows that the program has failed during the pause before its first failure.
    const failedMs = clock.ms - (isFailing ? pausedAt : askedAt)
    isFailing = true
    failures.count++
    failures.ms += failedMs
    failures.silentMs = hasAnswered ? 0 : failures.silentMs + failedMs
    const earlier = history()
    const patienceMs = Math.max(hangMs, patienceAfter(earlier))
    // After a recovery, a failing status may well be a long start, such as that of a new release.
    const holdMs = earlier.awaitsRecovery || answer === TOO_MANY_REQUESTS ? holdAfter(earlier) : hangMs
    const isTolerated = isToBeTolerated(answer, earlier) && (!isHolding || clock.ms >= holdMs)
    if (isTolerated) isHolding = false
    if (firstPassAt === undefined || failures.count >= FAILURES_MAX) {
      const problem = describeProblem(answer, isTolerated && earlier.failingTerms > 0 ? patienceMs : Infinity)
      onHealth({ problem, isOnProbation: false, hasFailingStatus: hasAnswered, isTolerated })
    }
    if (failures.silentMs >= hangMs) throw failureAfter(hangMs, answer, isHolding)
    if (hasAnswered && failures.ms >= patienceMs) return failureAfter(patienceMs, answer, isHolding)
  }
}

function isPass (answer: Answer): boolean { return typeof answer === 'number' && answer >= 200 && answer < 300 }

/** A rate limit whose counts are stored outlives a term, and no program answers 429 because it is still starting. */
function isToBeTolerated (answer: Answer, { failingTerms }: HealthHistory): boolean {
  return answer === TOO_MANY_REQUESTS || (typeof answer === 'number' && failingTerms > 0)
}

function pauseOf (isHolding: boolean, wasLimited: boolean): number {
  if (isHolding) return HOLDING_PAUSE_MS
  return wasLimited ? LIMITED_PAUSE_MS : PAUSE_MS
}

function holdAfter ({ startMs }: HealthHistory): number { return Math.max(startMs, HOLD_MIN_MS) }

function patienceAfter ({ failingTerms }: HealthHistory): number {
  return failingTerms > 0 ? Math.min(PATIENCE_MIN_MS * 2 ** (failingTerms - 1), PATIENCE_MAX_MS) : 0
}

function describe (answer: Answer): string { return typeof answer === 'number' ? `status ${answer}` : answer }

/** Explains a finite `patienceMs`. */
function describeProblem (answer: Answer, patienceMs: number): string {
  const problem = `Its health check fails (${describe(answer)})`
  if (patienceMs === Infinity) return problem
  return `${problem}, as it did before this start. So callers still reach it, and it is replaced only after ` +
    `${duration(patienceMs)} of that`
}

function failureAfter (ms: number, answer: Answer, isStarting: boolean): ProgramFailure {
  const advice = isStarting ? `. Check --health, or ${IF_SLOW}` : ''
  return new ProgramFailure(`it has not passed its health check for ${ms / 1000} s (${describe(answer)})${advice}`)
}
