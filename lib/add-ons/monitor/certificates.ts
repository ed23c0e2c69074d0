import type { TlsStats } from '../../config/tls-options.ts'
import type { Remark } from './health.ts'
import { advisory } from './health.ts'
import { conformTo } from './conform.ts'

/** A node's report on its certificate. */
export interface OwnTls {
  mode: string
  /** 0 without a certificate. */
  expiresAt: number
  expiresSoon: boolean
  /** Empty unless the last renewal failed. */
  renewalError: string
}

const noTls: OwnTls = { mode: '', expiresAt: 0, expiresSoon: false, renewalError: '' }

/** Builds a report's `tls` field from `stats()` or another monitor's answer. */
export function describeTls (tls: TlsStats | OwnTls | null | undefined): { tls?: OwnTls } {
  return tls == null ? {} : { tls: conformTo(noTls, tls) }
}

export function remarksOnTls (name: string, tls: OwnTls | undefined, now = Date.now()): Remark[] {
  const { expiresAt, expiresSoon, renewalError } = tls ?? noTls
  const subject = `The TLS certificate of ${name}`
  const remarks = renewalError === '' ? [] : [advisory(`${subject} is not renewed. ${renewalError}`)]
  if (!expiresSoon) return remarks
  if (expiresAt > now) return [advisory(`${subject} expires at ${new Date(expiresAt).toJSON()}`), ...remarks]
  return [{ health: 'fair', text: `${subject} has expired, so new connections fail` }, ...remarks]
}
