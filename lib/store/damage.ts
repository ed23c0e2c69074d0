/** Recognizes the errors that mean damaged files, and parses stored reports of them. */
import { codes } from '../base/errors.ts'

/** The longest `cause`, and the most records that a node keeps and announces. */
export const CAUSE_CHARS = 300
export const RECORDS_MAX = 8
/** A set-aside or a repair that nobody acknowledges is reported for this long. */
const REPORT_MS = 30 * 86_400_000

const damageCodes: readonly unknown[] = [codes.logCorrupt, codes.logTorn, codes.staleIdentity, codes.corruption]

export interface DamageCause {
  /** The code of the error that stopped the node, such as `LEVEL_CORRUPTION`. */
  code: string
  /** The first sentence of that error. */
  cause: string
}

export interface DamageRecord extends DamageCause {
  /** Milliseconds since 1970, by the clock of the damaged node. */
  at: number
}

/** Null unless this error, or the cause of a failed store, says that the node's files are damaged or outdated. */
export function damageIn (error: unknown): DamageCause | null {
  const { code, cause, message } = (error ?? {}) as { code?: unknown, cause?: unknown, message?: unknown }
  if (!damageCodes.includes(code)) return code === codes.storeFailed ? damageIn(cause) : null
  return { code: String(code), cause: String(message).replace(/\. [A-Z].*/s, '').slice(0, CAUSE_CHARS) }
}

export function unexpired<Report extends { at: number }> (reports: readonly Report[], wall: number): Report[] {
  return reports.filter(({ at }) => wall - at < REPORT_MS)
}

/** Validates parsed JSON; null if it is invalid. */
export function readCause (json: unknown): DamageCause | null {
  const { code, cause } = (json ?? {}) as Partial<Record<keyof DamageCause, unknown>>
  const isValid = typeof code === 'string' && /^[A-Z_]{1,64}$/.test(code) && typeof cause === 'string'
  return isValid ? { code, cause: cause.slice(0, CAUSE_CHARS) } : null
}

/** Validates parsed JSON, dropping invalid records and unknown fields. */
export function readRecords (json: unknown): DamageRecord[] {
  return (Array.isArray(json) ? json : []).slice(-RECORDS_MAX).flatMap((item: { at?: unknown } | null) => {
    const [cause, at] = [readCause(item), item?.at]
    return cause !== null && typeof at === 'number' && !Number.isNaN(new Date(at).getTime()) ? { at, ...cause } : []
  })
}
