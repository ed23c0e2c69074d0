/**
 * Tells the other side why TLS is refused. Node.js sends no alert when it refuses a certificate, so the same seven
 * bytes are sent as data. See `spec/wire.md`, "TLS".
 */

/** The TLS alert codes of RFC 8446. */
export const alerts = {
  badCertificate: 42,
  wrongPurpose: 43,
  revoked: 44,
  expired: 45,
  unknownAuthority: 48,
  tlsRequired: 71,
  wrongName: 112,
  certificateRequired: 116
} as const

export type Alert = typeof alerts[keyof typeof alerts]

export interface Refusal {
  readonly alert: Alert
  /** The text of the local error. */
  readonly message: string
}

/** Each completes "its certificate …". */
const defects: Readonly<Record<number, string>> = {
  [alerts.badCertificate]: 'is invalid',
  [alerts.wrongPurpose]: 'does not allow this use. With client certificates, a node needs serverAuth and clientAuth',
  [alerts.revoked]: 'is revoked',
  [alerts.expired]: 'has expired, or is not valid yet. Renew it, and check the clocks',
  [alerts.unknownAuthority]: "is not from a trusted authority. Check 'tls.ca', and that intermediates are included",
  [alerts.wrongName]: 'is not valid for the name that was dialled'
}

export function encodeAlert (alert: Alert): Uint8Array {
  return Uint8Array.of(0x15, 3, 3, 0, 2, 2, alert)
}

/** Explains the alert in a connection's first bytes; null if there is no known alert. */
export function explainAlert (first: Uint8Array): string | null {
  const alert = first[6] as Alert
  if (!encodeAlert(alert).every((byte, i) => first[i] === byte)) return null
  if (alert === alerts.tlsRequired) {
    return "the other side requires TLS, and this side uses plain text. Set 'tls' here, or use a quorum-levels: URL"
  }
  if (alert === alerts.certificateRequired) {
    return "the other side requires a TLS client certificate. Set 'tls.cert' and 'tls.key' here"
  }
  return alert in defects ? `the other side says that this side's TLS certificate ${defects[alert]}` : null
}

/** `code`: the `authorizationError` of a socket. */
export function refusalOf (code: string): Refusal {
  const alert = alertOf(code)
  const [defect, advice] = (defects[alert] as string).split('. ')
  return { alert, message: `its TLS certificate ${defect} (${code})${advice === undefined ? '' : `. ${advice}`}` }
}

function alertOf (code: string): Alert {
  if (/^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/.test(code)) return alerts.expired
  if (/SELF_SIGNED|ISSUER|SIGNATURE|UNTRUSTED/.test(code)) return alerts.unknownAuthority
  if (code === 'INVALID_PURPOSE') return alerts.wrongPurpose
  return code === 'CERT_REVOKED' ? alerts.revoked : alerts.badCertificate
}
