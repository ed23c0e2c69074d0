/** Parses loosely formatted certificates and keys, and normalises them for OpenSSL. */
import type { KeyObject, X509Certificate } from 'node:crypto'
import type { TlsOptions } from '../../config/tls-options.ts'

const CERTIFICATE = /-----BEGIN ([A-Z0-9 ]*CERTIFICATE)-----([^-]+)-----END [A-Z0-9 ]*CERTIFICATE-----/g
const PRIVATE_KEY = /-----BEGIN ([A-Z0-9 ]*PRIVATE KEY)-----(.+?)-----END \1-----/s
/** The headers of an encrypted key in OpenSSL's traditional format. */
const HEADER = /(?:Proc-Type|DEK-Info): \S+/g

export interface PemCertificate {
  /** Unlike `x509.toString()`, this keeps the settings of a TRUSTED CERTIFICATE. */
  readonly pem: string
  readonly x509: X509Certificate
}

/** Stricter than Node.js, which ignores a damaged `ca`, and trusts the public authorities for an empty one. */
export function readCertificates (options: TlsOptions, name: 'cert' | 'ca'): PemCertificate[] {
  if (options[name] == null) return []
  const text = [options[name]].flat().map(textOf).join('\n')
  const blocks = [...text.matchAll(CERTIFICATE)].map(canonical)
  const begun = text.match(/-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/g) ?? []
  if (begun.length > blocks.length) throw new TypeError(`The option 'tls.${name}' has an incomplete certificate`)
  if (blocks.length === 0) {
    const hint = hintOn(text) || (options[`${name}File`] === undefined ? `. A path belongs into 'tls.${name}File'` : '')
    throw new TypeError(`The option 'tls.${name}' has no certificate in PEM format${hint}`)
  }
  const { X509Certificate } = process.getBuiltinModule('node:crypto')
  const problem = `has a damaged certificate in '${name}'`
  return blocks.map(pem => ({ pem, x509: explained(problem, () => new X509Certificate(pem)) }))
}

/** Gives the key, and the chain with the key's certificate first. */
export function readIdentity (
  { cert, key, passphrase }: TlsOptions, chain: readonly PemCertificate[]
): { chain: readonly PemCertificate[], key: TlsOptions['key'] } {
  if (key == null || Array.isArray(key)) return { chain, key }
  const { pem, parsed } = readKey(key, passphrase)
  // OpenSSL does not notice a key of another type than the certificate's.
  const leaf = (Array.isArray(cert) ? chain.slice(0, 1) : chain).find(({ x509 }) => x509.checkPrivateKey(parsed))
  if (leaf === undefined) throw new TypeError("The key in the option 'tls' does not belong to its certificate")
  const issuers = chain.filter(other => other !== leaf)
  return { chain: [leaf, ...leaf === chain.at(-1) ? issuers.reverse() : issuers], key: pem }
}

function readKey (key: string | Buffer, passphrase: string | undefined): { pem: string | Buffer, parsed: KeyObject } {
  const { createPrivateKey } = process.getBuiltinModule('node:crypto')
  try {
    return { pem: key, parsed: createPrivateKey({ key, passphrase }) }
  } catch {
    const text = textOf(key)
    const block = PRIVATE_KEY.exec(text)
    if (block === null) {
      const problem = text.includes('PRIVATE KEY-----')
        ? 'an incomplete private key'
        : `no private key in PEM format${hintOn(text)}`
      throw new TypeError(`The option 'tls.key' has ${problem}`)
    }
    const pem = canonical(block)
    const problem = pem.includes('ENCRYPTED')
      ? "has an encrypted key. Give its correct 'passphrase', or decrypt it with: openssl pkey"
      : 'has a private key that is damaged, or not for TLS'
    return { pem, parsed: explained(problem, () => createPrivateKey({ key: pem, passphrase })) }
  }
}

/** Text that was copied from JSON has its line breaks escaped. */
function textOf (value: string | Uint8Array): string {
  return (ArrayBuffer.isView(value) ? new TextDecoder().decode(value) : String(value)).replaceAll(/\\[rn]/g, '\n')
}

/** Writes a block without indentation, in lines of 64 characters. */
function canonical ([, label = '', body = '']: readonly string[]): string {
  const headers = body.match(HEADER)?.join('\n').concat('\n\n') ?? ''
  const lines = body.replaceAll(HEADER, '').replaceAll(/\s/g, '').replaceAll(/.{1,64}/g, '$&\n')
  return `-----BEGIN ${label}-----\n${headers}${lines}-----END ${label}-----\n`
}

/** Describes a text that lacks the expected PEM block; empty if unrecognised. */
function hintOn (text: string): string {
  const label = /-----BEGIN ([A-Z0-9 ]{1,40})-----/.exec(text)?.[1]
  if (label !== undefined) return `: it has a block of the type ${label}`
  if (text.trim() === '') return ': it is empty'
  if (text.trim().startsWith(btoa('-----BEGI'))) return ': it is encoded in base64 once more. Decode it with: base64 -d'
  return text.includes('\uFFFD') ? ': it is binary, such as DER or PKCS #12. Convert it with openssl' : ''
}

/** Turns an error of OpenSSL or Node.js into a TypeError that quotes no secret. */
export function explained<Result> (problem: string, attempt: () => Result): Result {
  try {
    return attempt()
  } catch (error) {
    // Node.js quotes the value of an argument of the wrong type, which may be a passphrase.
    const { reason, message } = error as Error & { reason?: string }
    throw new TypeError(`The option 'tls' ${problem} (${reason ?? message.replace(/\.? Received .*/s, '')})`)
  }
}
