/** The TLS flags of the commands, and their variables. */
import { withHome } from '../../add-ons/folders/location.ts'
import type { TlsMode, TlsOptions } from '../../../index.ts'
import { quoted } from '../../base/quoted.ts'
import { tlsModes } from '../../config/tls-options.ts'
import type { TlsSource } from '../../config/tls-source.ts'
import { readTls } from '../../net/tls/watcher.ts'
import type { ParsedOptions } from './command.ts'
import { durationOf, UsageError } from './command.ts'

const shared = {
  'tls-ca': { value: 'FILE', what: 'the CA certificates to trust (default: QUORUM_LEVEL_TLS_CA, else public CAs)' },
  'tls-cert': { value: 'FILE', what: 'the certificate chain to present (default: QUORUM_LEVEL_TLS_CERT)' },
  'tls-key': { value: 'FILE', what: 'the private key for --tls-cert (default: QUORUM_LEVEL_TLS_KEY)' },
  'tls-servername': {
    value: 'NAME',
    what: "the name to expect in a node's certificate (default: QUORUM_LEVEL_TLS_SERVERNAME, else its host)"
  }
} as const

/** The TLS flags of a command that only connects. */
export const tlsOptions = {
  tls: { what: 'use TLS; implied by the other --tls-* flags (default: QUORUM_LEVEL_TLS)' },
  ...shared
} as const

export const serverTlsOptions = {
  ...shared,
  'tls-request-cert': {
    what: 'whoever connects must present a certificate issued by --tls-ca (default: QUORUM_LEVEL_TLS_REQUEST_CERT)'
  },
  'tls-mode': {
    value: 'MODE',
    what: 'require TLS, or allow or prefer it while migrating to TLS (default: QUORUM_LEVEL_TLS_MODE, else require)'
  },
  'tls-expiry-warning': {
    value: 'AGE',
    what: 'warn this long before the certificate expires (default: QUORUM_LEVEL_TLS_EXPIRY_WARNING, else 14d)'
  }
} as const

type Flags = Partial<ParsedOptions<typeof tlsOptions & typeof serverTlsOptions>>

/** The TLS of a command that only connects; null for plain text. */
export function tlsOf (flags: Flags, env = process.env): TlsSource | null {
  const options = sharedOptionsOf(flags, env)
  return isSet('tls', flags, env) || Object.keys(options).length > 0 ? sourceOf(options) : null
}

/** The TLS of `serve`; null for plain text. Any TLS setting needs a certificate, so none is ignored. */
export function serverTlsOf (flags: Flags, env = process.env): TlsSource | null {
  const mode = valueOf('tls-mode', flags, env)?.toLowerCase() as TlsMode | undefined
  if (mode !== undefined && !tlsModes.includes(mode)) {
    throw new UsageError(`--tls-mode takes allow, prefer or require, not ${quoted(mode)}`)
  }
  const options = {
    ...sharedOptionsOf(flags, env),
    mode,
    requestCert: isSet('tls-request-cert', flags, env) || undefined,
    expiryWarningMs: durationOf('tls-expiry-warning', valueOf('tls-expiry-warning', flags, env))
  }
  if (!isSet('tls', flags, env) && Object.values(options).every(value => value === undefined)) return null
  const hasOwn = (options.cert ?? options.certFile) !== undefined && (options.key ?? options.keyFile) !== undefined
  if (!hasOwn) throw new UsageError('For TLS, a node needs both --tls-cert and --tls-key')
  return sourceOf(options)
}

/** Replaces the TLS option names in a library message with flags. */
export function inFlagTerms (message: string): string {
  return message
    .replaceAll(/(?:[Tt]he option )?'tls\.(ca|cert|key)(?:File)?'/g, '--tls-$1')
    .replaceAll(/(?:[Tt]he option )?'tls\.requestCert'/g, '--tls-request-cert')
    .replaceAll(/(?:[Tt]he option )?'tls\.servername'/g, '--tls-servername')
    .replaceAll(/([Tt]he) option 'tls'/g, '$1 TLS configuration')
    .replaceAll("Set 'tls' here, or use a quorum-levels: URL", 'Add --tls-ca or --tls-cert here')
}

function sharedOptionsOf (flags: Flags, env: NodeJS.ProcessEnv): TlsOptions {
  const options: TlsOptions = {}
  for (const name of ['ca', 'cert', 'key'] as const) {
    const value = valueOf(`tls-${name}`, flags, env)
    if (value === undefined) continue
    // Variables may hold PEM text, even with escaped newlines, as some platforms require. Flags may not, since process
    // lists show them.
    if (!value.includes('-----BEGIN')) options[`${name}File`] = withHome(value)
    else if (flags[`tls-${name}`] === undefined) options[name] = value.replaceAll('\\n', '\n')
    else throw new UsageError(`--tls-${name} takes a path. The content may be in ${variableOf(`tls-${name}`)}`)
  }
  const servername = valueOf('tls-servername', flags, env)
  return servername === undefined ? options : { ...options, servername }
}

function sourceOf (tls: TlsOptions): TlsSource | null {
  try {
    return readTls({ tls })
  } catch (error) {
    throw new UsageError(inFlagTerms((error as Error).message))
  }
}

/** An empty variable counts as unset, as Compose and Helm leave it. An empty flag must not switch TLS off. */
function valueOf (name: keyof Flags, flags: Flags, env: NodeJS.ProcessEnv): string | undefined {
  const flag = flags[name]
  if (typeof flag !== 'string') return env[variableOf(name)]?.trim() || undefined
  if (flag.trim() === '') throw new UsageError(`--${name} is empty`)
  return flag.trim()
}

function isSet (name: 'tls' | 'tls-request-cert', flags: Flags, env: NodeJS.ProcessEnv): boolean {
  const text = flags[name] === true ? 'true' : valueOf(name, flags, env) ?? 'false'
  if (/^(true|1|yes|on|false|0|no|off)$/i.test(text)) return /^(true|1|yes|on)$/i.test(text)
  throw new UsageError(`${variableOf(name)} must be true or false`)
}

function variableOf (flag: string): string {
  return `QUORUM_LEVEL_${flag.toUpperCase().replaceAll('-', '_')}`
}
