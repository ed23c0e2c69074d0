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

/** People hardly read more different texts than that, and strangers may cause some. */
const TEXTS_MAX = 50
/** A peer that starts or ends is out of reach for a moment: that is no news. One that is for longer is. */
const GRACE_PERIOD_MS = 5000
/** Dialling never stops: an error that was absent for so long was over meanwhile. */
const GAP_MS = 30_000

const transientCodes: readonly ErrorCode[] = [codes.connectionLost, codes.timeout]

/** How loud an event is, if it is more than for debugging. */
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
 * Tells people what has no listener: on the console, which is standard error in Node.js, each text once. A logger gets
 * that, and the events.
 */
export class Notices {
  readonly #name: string
  readonly #logger: Logger | null
  readonly #env: Pick<Environment, 'nextTurn' | 'now'>
  readonly #context: Context
  readonly #warnings = new Set<string>()
  readonly #errors = new Set<string>()
  /** Errors that may be over soon: when each came first, and last, and which address it concerns. */
  readonly #transient = new Map<string, { readonly first: number, readonly last: number, readonly target?: string }>()

  /** `name`: that of the node, where there are several in a process. `context`: where the logger runs. */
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

  /** A warning that is told each time. */
  log (text: string, level: 'info' | 'warn' = 'warn', fields?: LogFields): void {
    // `console.info()` would write to standard output.
    this.#write(this.#logger === null ? 'warn' : level, text, fields)
  }

  /** An error for which there is no listener. */
  error (error: Error): void {
    const isKnown = error instanceof ReplicatorError
    if (isKnown && transientCodes.includes(error.code) && !this.#hasPersisted(error)) return
    const code = isKnown ? ` (${error.code})` : ''
    this.#once(
      'error',
      this.#errors,
      `${error.message}${code}. Logged once. Listen for 'error' to see every occurrence.`
    )
  }

  /** Errors come as such. */
  event (happened: TraceEvent): void {
    const { event, at, ...details } = happened
    if (this.#logger === null || event === 'error' || event === 'failed') return
    // One that waits for nothing is closing.
    const isClosing = event === 'notready' && happened.waitingFor === ''
    this.#write(isClosing ? 'info' : levels[event] ?? 'debug', `${event} ${JSON.stringify(details)}`)
  }

  /** All is well: an error that comes again is news. */
  resetErrors (): void {
    this.#errors.clear()
    this.#transient.clear()
  }

  /** A peer at this address is connected: its errors are over. */
  onConnected (address: string): void {
    for (const [text, { target }] of this.#transient) if (target === address) this.#transient.delete(text)
  }

  /** It has come again and again, for long enough. */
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
      // It must not break the protocol.
      this.#env.nextTurn(() => { throw error })
    }
  }
}
