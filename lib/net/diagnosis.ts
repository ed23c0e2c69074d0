// Browsers have no sockets, so they use `lib/browser/diagnosis.ts` instead.
import type { Duplex } from 'node:stream'
import { isBytes } from '../base/bytes.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { toBytes } from '../base/text.ts'
import { explainAlert } from './tls/alerts.ts'

const causes: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'no program listens on that port',
  ECONNRESET: 'the other side has cut the connection',
  EPIPE: 'the other side has cut the connection',
  ETIMEDOUT: 'no answer. Is the machine up, and does a firewall let this through?',
  EHOSTUNREACH: 'that machine cannot be reached',
  ENETUNREACH: 'there is no route to that network',
  ENOTFOUND: 'there is no such name',
  ENODATA: 'that name has no such records',
  EAI_AGAIN: 'no DNS server answers'
}

/** Returns a human-readable reason for a failed connection or DNS lookup. A transport may have added `advice`. */
export function explainFailure (error: NodeJS.ErrnoException & { advice?: string }): string {
  const { code, message, name, syscall, advice } = error
  // In a DNS query, these codes refer to the DNS server.
  const isQuery = syscall?.startsWith('query') === true
  const cause = isQuery && (code === 'ECONNREFUSED' || code === 'ETIMEOUT') ? causes['EAI_AGAIN'] : causes[code ?? '']
  if (cause !== undefined) return `${code}, ${cause}${advice === undefined ? '' : `. ${advice}`}`
  // OpenSSL's message is a log line with source locations.
  const reason = /:SSL routines:[^:]*:([^:]+)/.exec(message)?.[1]
  return reason === undefined ? message || code || name : `${code}, ${explainTls(reason)}`
}

function explainTls (reason: string): string {
  if (/^(wrong version number|packet length too long)$/.test(reason)) return 'the other side does not speak TLS'
  const alert = / alert (.+)$/.exec(reason)?.[1]
  return alert === undefined ? reason : `the other side says "${alert}"`
}

/** Patterns for a connection's first bytes, read as Latin-1. */
const foreignProtocols: ReadonlyArray<readonly [first: RegExp, what: string]> = [
  [/^HTTP\//, 'an HTTP server'],
  [/^(GET|HEAD|POST|PUT|DELETE|OPTIONS|CONNECT|PRI) /, 'an HTTP client'],
  [/^SSH-/, 'an SSH server'],
  [/^[ -~\r\n]{4}/, 'another kind of program']
]

/** Whether the first bytes are a plain HTTP request. An upgrade request comes from a node with the wrong transport. */
export function isHttpCheck (first: Uint8Array): boolean {
  const text = String.fromCharCode(...first.subarray(0, 2048))
  return /^(GET|HEAD|OPTIONS) /.test(text) && !/\nupgrade:/i.test(text)
}

/** Explains first bytes that are not a frame, and answers a TLS client. Returns null if a node may have sent them. */
export function refuseForeignProtocol (first: unknown, stream: Duplex, cause: unknown): ReplicatorError | null {
  if (!isBytes(first)) return null
  const alert = explainAlert(first)
  if (alert !== null) return new ReplicatorError(codes.tls, alert)
  const what = detectProtocol(first)
  if (what === null) return null
  // Unlike a closed connection, plain text shows the client that this is not a TLS server.
  if (what === 'a TLS client' && stream.writable) stream.write(toBytes('No TLS here\n'))
  const advice = what.startsWith('a TLS')
    ? "not a node in plain text. Give both sides the option 'tls', or neither"
    : 'not a node. Are port and transport right?'
  return new ReplicatorError(codes.protocol, `the other side is ${what}, ${advice}`, { cause })
}

/** Returns null if the sender may be a node. */
function detectProtocol (first: Uint8Array): string | null {
  // Record types since SSL 3.0: 0x15 is an alert (a server's answer to plain text), 0x16 a handshake.
  if (first[1] === 3 && first[0] === 0x15) return 'a TLS server'
  if (first[1] === 3 && first[0] === 0x16) return 'a TLS client'
  const text = String.fromCharCode(...first.subarray(0, 8))
  return foreignProtocols.find(([pattern]) => pattern.test(text))?.[1] ?? null
}
