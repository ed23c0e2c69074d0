import type { Context } from '../base/context.ts'
import type { Environment } from '../base/env.ts'
import type { ErrorCode } from '../base/errors.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { failedAttempts } from '../base/failed-attempt.ts'
import type { LogFields } from '../base/log-fields.ts'
import { TAKES_FIELDS } from '../base/log-fields.ts'
import { quoted } from '../base/quoted.ts'
import type { Logger } from '../config/options.ts'
import type { TraceEvent, TraceName } from '../node/trace.ts'

/** The most distinct warnings, and errors of one kind, that are logged. Strangers could cause any number. */
const TEXTS_MAX = 50
/** Connection errors are logged only after this long, since a restarting peer is briefly unreachable. */
const GRACE_PERIOD_MS = 5000
/** A connection error that has not recurred for this long counts as resolved, since dialling never stops. */
const GAP_MS = 30_000

const transientCodes: readonly ErrorCode[] = [codes.connectionLost, codes.timeout]

/** The log severity of trace events; by default 'debug'. */
const levels: Partial<Record<TraceName, 'info' | 'warn'>> = {
  start: 'info',
  stop: 'info',
  view: 'info',
  ready: 'info',
  sync: 'info',
  synced: 'info',
  lag: 'info',
  demote: 'warn',
  notready: 'warn',
  slow: 'warn',
  pause: 'warn',
  reject: 'warn',
  disconnect: 'warn',
  removed: 'warn'
}

/**
 * Logs warnings and unhandled errors, each text once, to the logger or else the console (standard error). A logger also
 * gets trace events.
 */
export class Notices {
  readonly #name: string
  readonly #logger: Logger | null
  readonly #env: Pick<Environment, 'nextTurn' | 'now'>
  readonly #context: Context
  readonly #warnings = new Set<string>()
  /** The logged errors by kind: their code, or 'inbound'. So a flood of one kind cannot silence another. */
  readonly #errors = new Map<string, Set<string>>()
  /** The first and last time, and the address, of each transient error, by message. */
  readonly #transient = new Map<string, { readonly first: number, readonly last: number, readonly target?: string }>()

  /** `name` distinguishes the nodes of one process. The logger runs in `context`. */
  constructor (
    name: string, logger: Logger | null, env: Pick<Environment, 'nextTurn' | 'now'>, context: Context = fn => fn()
  ) {
    this.#name = name === '' ? '' : ` (${quoted(name).slice(1, -1)})`
    this.#logger = logger
    this.#env = env
    this.#context = context
  }

  warn (text: string, fields?: LogFields): void {
    this.#once('warn', this.#warnings, text, fields)
  }

  /** Logs a message, even if it was logged before. */
  log (text: string, level: 'info' | 'warn' = 'warn', fields?: LogFields): void {
    // `console.info()` would write to standard output.
    this.#write(this.#logger === null ? 'warn' : level, text, fields)
  }

  /** Logs an error that has no listener. */
  error (error: Error): void {
    const isKnown = error instanceof ReplicatorError
    if (isKnown && transientCodes.includes(error.code) && !this.#hasPersisted(error)) return
    const code = isKnown ? ` (${error.code})` : ''
    const kind = failedAttempts.get(error)?.isInbound === true ? 'inbound' : code
    const logged = this.#errors.get(kind) ?? new Set()
    this.#errors.set(kind, logged)
    this.#once('error', logged, `${error.message}${code}. Logged once. Listen for 'error' to see every occurrence.`)
  }

  /** Logs a trace event, except errors, which are reported separately. */
  event (happened: TraceEvent): void {
    const { event, at, ...details } = happened
    if (this.#logger === null || event === 'error' || event === 'failed') return
    // An empty `waitingFor` means a shutdown.
    const isClosing = event === 'notready' && happened.waitingFor === ''
    this.#write(isClosing ? 'info' : levels[event] ?? 'debug', `${event} ${JSON.stringify(details)}`)
  }

  /** Lets earlier errors be logged again if they recur. */
  resetErrors (): void {
    this.#errors.clear()
    this.#transient.clear()
  }

  /** Forgets the transient errors of this address. */
  onConnected (address: string): void {
    for (const [text, { target }] of this.#transient) if (target === address) this.#transient.delete(text)
  }

  /** Records the error, and returns whether it has recurred for the whole grace period. */
  #hasPersisted (error: Error): boolean {
    const now = this.#env.now()
    const known = this.#transient.get(error.message)
    const first = known === undefined || now - known.last > GAP_MS ? now : known.first
    if (this.#transient.size >= TEXTS_MAX) this.#transient.clear()
    this.#transient.set(error.message, { ...failedAttempts.get(error), first, last: now })
    return now - first >= GRACE_PERIOD_MS
  }

  #once (level: 'warn' | 'error', logged: Set<string>, text: string, fields?: LogFields): void {
    if (logged.size >= TEXTS_MAX || logged.has(text)) return
    logged.add(text)
    this.#write(level, text, fields)
  }

  #write (level: keyof Logger, text: string, fields?: LogFields): void {
    const logger: Record<keyof Logger, (text: string, fields?: LogFields) => void> = this.#logger ?? console
    const rest: [LogFields?] = fields !== undefined && TAKES_FIELDS in logger ? [fields] : []
    try {
      this.#context(() => { logger[level](`quorum-level${this.#name}: ${text}`, ...rest) })
    } catch (error) {
      // A throwing logger must not interrupt the protocol.
      this.#env.nextTurn(() => { throw error })
    }
  }
}
