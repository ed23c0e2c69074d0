/** The log of `quorum-level serve`. See `docs/reference/logs.md`. */
import type { Logger, ReplicatorStats } from '../../../../index.ts'
import { codes } from '../../../base/errors.ts'
import { failedAttempts } from '../../../base/failed-attempt.ts'
import type { LogFields } from '../../../base/log-fields.ts'
import { TAKES_FIELDS } from '../../../base/log-fields.ts'
import type { Output } from '../output.ts'
import { printableInLine, printableJson } from '../printable.ts'
import { inFlagTerms } from '../tls.ts'

/** Repeats within this time are counted instead of printed. */
const REPEAT_MS = 60_000
/** Machines start one after the other, so a peer that does not answer is no error for this long. */
const STARTUP_MS = 60_000
/** Bounds the cache of node names, since nodes come and go. */
const NAMES_MAX = 1024

/** Matches a trace event or admin change: a name, then JSON details. */
const EVENT = /^([a-z]+|admin [a-z-]+(?: failed)?) (\{.*\})$/s
/** A member's id, or the start of it that messages use for a member without a name. */
const ID = /\b[\da-f]{8}(?:[\da-f]{24})?\b/g

type Severity = 'info' | 'warn' | 'error'
type Facts = Record<string, unknown>
type NodeSummary = Pick<ReplicatorStats, 'id' | 'name' | 'status' | 'waitingFor'> & {
  readonly peers: ReadonlyArray<{ readonly id: string, readonly name: string }>
}

interface Line {
  readonly level: Severity
  readonly message: string
  readonly facts: LogFields
  /** Whether it reports a peer that could not be reached. */
  readonly isUnreachable?: true
}

/** Writes lines to standard error, as JSON with `--json`. Call `tick()` about once a second, and `flush()` last. */
export class NodeLog implements Logger {
  readonly [TAKES_FIELDS] = true
  /** Null until the replicator exists. */
  stats: (() => NodeSummary) | null = null
  readonly #output: Pick<Output, 'isJson' | 'note'>
  readonly #node: string | undefined
  readonly #now: () => number
  readonly #startedAt: number
  readonly #names = new Map<string, string>()
  readonly #recent = new Map<string, { since: number, repeats: number, last: Line }>()
  /** The details of a `notready` event whose reason is not known yet. */
  #unexplained: Facts | null = null

  constructor (output: Pick<Output, 'isJson' | 'note'>, node?: string, now = (): number => performance.now()) {
    this.#output = output
    this.#node = node
    this.#now = now
    this.#startedAt = now()
  }

  debug (text: string): void {
    const { event, details } = parse(text, /: (up|waiting) \{/)
    if (event === 'up') this.#onPeerUp(String(details.peer), String(details.name))
    if (event !== 'waiting') return
    if (this.#unexplained === null) this.#event('info', event, details)
    else this.#explain(String(details.reason))
  }

  info (text: string, fields?: LogFields): void { this.#text('info', text, fields) }
  warn (text: string, fields?: LogFields): void { this.#text('warn', text, fields) }
  error (text: string, fields?: LogFields): void { this.#text('error', text, fields) }

  /** Warnings and errors with the same `key` count as repeats of each other. */
  write (level: Severity, message: string, facts: LogFields, key = level === 'info' ? null : message): void {
    this.#write({ level, message, facts }, key)
  }

  #write (line: Line, key: string | null): void {
    const recent = key === null ? undefined : this.#recent.get(key)
    if (recent !== undefined) {
      recent.repeats++
      recent.last = line
      return
    }
    if (key !== null) this.#recent.set(key, { since: this.#now(), repeats: 0, last: line })
    this.#print(line)
  }

  /** Logs an error. `what` names the component that has failed, if it is not the replicator. */
  failure (error: Error & { code?: unknown }, what?: string): void {
    const { message, code } = error
    const text = `${what === undefined ? '' : `${what}: `}${inFlagTerms(this.#withNames(message))}`
    if (typeof code !== 'string') return this.write('error', text, { event: 'error' })
    const whole = text.includes(code) ? text : `${text} (${code})`
    if (!isUnreachable(error)) return this.write('error', whole, { event: 'error', code })
    const isEarly = this.#now() - this.#startedAt < STARTUP_MS
    const level = isEarly ? 'info' : 'error'
    const facts = { event: isEarly ? 'peer-absent' : 'error', code }
    this.#write({ level, message: whole, facts, isUnreachable: true }, `${level} ${whole}`)
  }

  tick (): void {
    const stats = this.#unexplained === null ? undefined : this.stats?.()
    if (stats?.status === 'notready' && stats.waitingFor !== '') this.#explain(stats.waitingFor)
    this.#summarize(({ since }) => this.#now() - since >= REPEAT_MS)
  }

  /** Prints all pending repeat counts. */
  flush (): void { this.#summarize(() => true) }

  #text (level: Severity, text: string, fields: LogFields = { event: level === 'error' ? 'error' : 'notice' }): void {
    const { message, event, details } = parse(text)
    if (event === undefined) return this.write(level, inFlagTerms(this.#withNames(message)), fields)
    if (event.startsWith('admin ')) {
      const [, route, failed] = event.split(' ')
      // Never deduplicate: every change gets its own line.
      return this.write(level, message, { event: failed ? 'admin-failed' : 'admin', route, ...details }, null)
    }
    if (event === 'ready' || event === 'stop') {
      this.#unexplained = null
      // Log the next outage even if its reason is the same.
      this.#summarize(({ last }) => last.facts.event === 'notready', true)
    }
    if (event === 'notready' && details.waitingFor === '') this.#unexplained = details
    else this.#event(level, event, details)
  }

  /** The repeats so far may be about this peer. Those of a peer that is still unreachable are counted again. */
  #onPeerUp (id: string, name: string): void {
    this.#rememberName(id, name)
    for (const recent of this.#recent.values()) if (recent.last.isUnreachable) recent.repeats = 0
  }

  #explain (waitingFor: string): void {
    const details = { ...this.#unexplained, waitingFor }
    this.#unexplained = null
    this.#event('warn', 'notready', details)
  }

  /** Drops the trace's `count` and `last`, since the count is 1 when an event is logged. */
  #event (level: Severity, event: string, { count, last, ...details }: Facts): void {
    const ids: Record<string, string> = {}
    const named = (value: unknown): unknown =>
      Array.isArray(value) ? value.map(named) : typeof value === 'string' ? this.#withNames(value, ids) : value
    const facts = Object.fromEntries(
      Object.entries(details).map(([field, value]) => [field, event === 'start' ? value : named(value)])
    )
    const message = `${event} ${JSON.stringify(facts)}`
    // Ignore durations when detecting repeats.
    const key = level === 'info' && event !== 'waiting' ? null : message.replace(/"ms":[\d.]+/, '')
    this.write(level, message, { event, ...facts, ...Object.keys(ids).length > 0 && { ids } }, key)
  }

  /** Replaces node ids with names, and records them in `ids`. */
  #withNames (text: string, ids: Record<string, string> = {}): string {
    if (text.search(ID) === -1) return text
    const stats = this.stats?.()
    for (const { id, name } of stats === undefined ? [] : [stats, ...stats.peers]) this.#rememberName(id, name)
    return text.replace(ID, found => {
      const [id, name] = [...this.#names].find(([id]) => id.startsWith(found)) ?? []
      // Keep an id beside its name: it distinguishes members with the same name.
      if (id === undefined || name === undefined || (text !== found && text.includes(name))) return found
      ids[id] = name
      return name
    })
  }

  #rememberName (id: string, name: string): void {
    if (id === '' || name === '') return
    this.#names.delete(id)
    this.#names.set(id, name)
    if (this.#names.size > NAMES_MAX) this.#names.delete(this.#names.keys().next().value as string)
  }

  /** Prints due repeat counts. A repeating line stays suppressed, so a persistent error logs once a minute. */
  #summarize (isDue: (recent: { since: number, last: Line }) => boolean, forgets = false): void {
    for (const [key, recent] of this.#recent) {
      if (!isDue(recent)) continue
      if (recent.repeats > 0) this.#print(recent.last, recent.repeats)
      if (recent.repeats === 0 || forgets) this.#recent.delete(key)
      else Object.assign(recent, { since: this.#now(), repeats: 0 })
    }
  }

  #print ({ level, message, facts }: Line, repeats?: number): void {
    const time = new Date().toISOString()
    const fixed = { time, level, message, node: this.#node }
    // `fixed` is spread again so that `facts` cannot override it.
    if (this.#output.isJson) return this.#output.note(printableJson({ ...fixed, ...facts, ...fixed, repeats }))
    const count = repeats === undefined ? '' : ` (repeated ${repeats === 1 ? 'once' : `${repeats} times`})`
    this.#output.note(`${time} ${level} ${printableInLine(message)}${count}`)
  }
}

/** Whether a dial has failed without an answer. A refusal, such as for a wrong secret, does not pass by itself. */
function isUnreachable (error: Error & { code?: unknown }): boolean {
  const attempt = failedAttempts.get(error)
  if (attempt === undefined || attempt.isInbound === true) return false
  return error.code === codes.connectionLost || error.code === codes.timeout
}

/** Skips lines not matching `wanted`, to avoid parsing most debug output. */
function parse (text: string, wanted = /^/): { message: string, event?: string | undefined, details: Facts } {
  if (!wanted.test(text)) return { message: text, details: {} }
  const message = text.replace(/^quorum-level( \(.*?\))?: /, '')
  const [, event, json = '{}'] = EVENT.exec(message) ?? []
  try {
    return { message, event, details: JSON.parse(json) as Facts }
  } catch {
    return { message, details: {} }
  }
}
