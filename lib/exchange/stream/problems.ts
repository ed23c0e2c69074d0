/** The errors of a stream courier: which of them last, how they cross the wire, and when the program hears of them. */
import type { Environment } from '../../base/env.ts'
import type { ErrorCode } from '../../base/errors.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Message, Task } from './messages.ts'
import { CODE_BYTES_MAX, REASON_BYTES_MAX } from './messages.ts'

type Failed = Extract<Message, { type: 'failed' }>

/** One occurrence of an error: each retry that fails makes a new one, so `flush()` can tell it from an earlier one. */
export interface Problem {
  readonly error: Error
}

const LASTING: readonly ErrorCode[] = [
  codes.exchangeMismatch, codes.exchangeHeld, codes.upgrade, codes.tooLarge,
  codes.unauthorized, codes.version, codes.notSupported
]

/** Longer than any pause between retries. */
const FORGET_MS = 300_000
const REMEMBERED_MAX = 1000

const VERBS: Record<Task, string> = { read: 'read its state', import: 'import from here', export: 'send here' }

export function codeOf (error: Error): string {
  const { code } = error as { code?: unknown }
  return typeof code === 'string' ? code : ''
}

export function asError (thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}

/** No retry fixes it before someone changes one of the sites. */
export function isLasting (error: Error): boolean {
  return LASTING.some(code => code === codeOf(error))
}

/** The same delta would fail again. */
export function isRefusal (error: Error): boolean {
  return isLasting(error) || codeOf(error) === codes.exchangeDamaged
}

export function failedMessage (task: Task, error: Error): Failed {
  const cut = (text: string, bytesMax: number): string => text.slice(0, Math.floor(bytesMax / 3))
  const code = /^\w+$/.test(codeOf(error)) ? codeOf(error).slice(0, CODE_BYTES_MAX) : ''
  return { type: 'failed', task, code, reason: cut(error.message, REASON_BYTES_MAX) }
}

/** Only refusals keep their code: LEVEL_REPLICATOR_CLOSED, say, would be taken to mean this site. */
export function remoteError (site: string, { task, code, reason }: Failed): ReplicatorError {
  const kept = [...LASTING, codes.exchangeDamaged].find(known => known === code)
  const aside = kept === undefined && code !== '' ? ` (${code})` : ''
  const message = `Site '${site}' cannot ${VERBS[task]}${aside}: ${reason}`
  return new ReplicatorError(kept ?? codes.connectionLost, message.replace(/\p{Cc}/gu, ' '))
}

/** Passes on each error once, however many retries and connections have it. */
export class Reports {
  readonly #env: Environment
  readonly #onError: (error: Error) => void
  /** When each was last seen, oldest first. */
  readonly #seen = new Map<string, number>()

  constructor (env: Environment, onError: (error: Error) => void) {
    this.#env = env
    this.#onError = onError
  }

  add (error: Error): Problem {
    const [key, now] = [keyOf(error), this.#env.now()]
    const isNew = now - (this.#seen.get(key) ?? -Infinity) > FORGET_MS
    this.#seen.delete(key)
    this.#seen.set(key, now)
    if (this.#seen.size > REMEMBERED_MAX) this.#seen.delete(this.#seen.keys().next().value as string)
    // Not now: the listener may throw, or call the courier.
    if (isNew) queueMicrotask(() => { this.#onError(error) })
    return { error }
  }

  /** It is over, so it is news if it comes again. */
  clear (problem: Problem | null | undefined): void {
    if (problem != null) this.#seen.delete(keyOf(problem.error))
  }
}

function keyOf (error: Error): string {
  return `${codeOf(error)} ${error.message}`
}
