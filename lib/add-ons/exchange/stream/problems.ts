/** Classifies the stream transport's errors, and converts them to and from messages. */
import type { ErrorReporter } from '../../../base/error-reporter.ts'
import type { ErrorCode } from '../../../base/errors.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { Message, Task } from './messages.ts'
import { CODE_BYTES_MAX, REASON_BYTES_MAX } from './messages.ts'

type Failed = Extract<Message, { type: 'failed' }>

/** One occurrence of an error. Each failed retry creates another, so `flush()` can recognise new failures. */
export interface Problem {
  readonly error: Error
}

const PERMANENT_CODES: readonly ErrorCode[] = [
  codes.exchangeMismatch, codes.exchangeHeld, codes.upgrade, codes.tooLarge,
  codes.unauthorized, codes.version, codes.notSupported
]

const VERBS: Record<Task, string> = { read: 'read its state', import: 'import from here', export: 'send here' }

export function codeOf (error: Error): string {
  const { code } = error as { code?: unknown }
  return typeof code === 'string' ? code : ''
}

export function asError (thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}

/** Whether the error persists until someone changes one of the sites. */
export function isPermanent (error: Error): boolean {
  return PERMANENT_CODES.some(code => code === codeOf(error))
}

/** Whether the same delta would fail again. */
export function isRefusal (error: Error): boolean {
  return isPermanent(error) || codeOf(error) === codes.exchangeDamaged
}

export function failedMessage (task: Task, error: Error): Failed {
  const cut = (text: string, bytesMax: number): string => text.slice(0, Math.floor(bytesMax / 3))
  const code = /^\w+$/.test(codeOf(error)) ? codeOf(error).slice(0, CODE_BYTES_MAX) : ''
  return { type: 'failed', task, code, reason: cut(error.message, REASON_BYTES_MAX) }
}

/**
 * Converts a peer's failure. Only refusals keep their code: LEVEL_REPLICATOR_CLOSED, for example, would seem to mean
 * this site.
 */
export function remoteError (site: string, { task, code, reason }: Failed): ReplicatorError {
  const kept = [...PERMANENT_CODES, codes.exchangeDamaged].find(known => known === code)
  const aside = kept === undefined && code !== '' ? ` (${code})` : ''
  const message = `Site '${site}' cannot ${VERBS[task]}${aside}: ${reason}`
  return new ReplicatorError(kept ?? codes.connectionLost, message.replace(/\p{Cc}/gu, ' '))
}

/** Reports an error, unless it is a repetition, and returns this occurrence of it. */
export function reported (errors: ErrorReporter, error: Error): Problem {
  errors.report(error)
  return { error }
}
