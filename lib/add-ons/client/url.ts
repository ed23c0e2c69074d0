/** Reads the argument of `connect(url)`. The errors here avoid quoting it: a secret may be in the wrong place. */
import { assertObject, hintFor } from '../../base/options.ts'
import { toBytes } from '../../base/text.ts'
import type { ReplicatorOptions } from '../../config/options.ts'
import { readAddress } from '../../net/read-peers.ts'
import type { TlsOption, TlsOptions } from '../../config/tls-options.ts'

const EXAMPLE = 'quorum-level://:SECRET@db1:3000,db2:3000,db3:3000'
const DEFAULT_PORT = 3000
const SECRET_BYTES_MIN = 16

type Peers = NonNullable<ReplicatorOptions['peers']>

/** The options of `connect()` that a URL can give, or conflict with. */
export interface UrlOptions {
  peers?: Peers | undefined
  secret?: string | Uint8Array | undefined
  tls?: TlsOption | undefined
  transport?: unknown
  readOnly?: boolean | undefined
  timeoutMs?: number | undefined
  failureTimeoutMs?: number | undefined
  leaseMs?: number | undefined
}

const tlsParameters = { ca: 'caFile', cert: 'certFile', key: 'keyFile', servername: 'servername' } as const
const numberParameters = ['timeoutMs', 'failureTimeoutMs', 'leaseMs'] as const
const parameters = ['tls', 'readOnly', ...numberParameters, ...Object.keys(tlsParameters)]

/** Merges `options` over those of the URL. They can enable TLS and `readOnly`, but not disable them. */
export function withUrl (url: string | URL | undefined, options: UrlOptions = {}): UrlOptions {
  assertObject(options)
  const read = readUrl(url === undefined ? '' : String(url))
  if (options.peers !== undefined) throw new TypeError("The URL names the peers, so the option 'peers' cannot")
  if (read.tls !== undefined && options.transport !== undefined) {
    throw new TypeError("The URL asks for TLS, which the option 'transport' would bypass")
  }
  // An unset option leaves the URL's setting in place.
  const given = Object.fromEntries(Object.entries(options)
    .filter(([name, value]) => value !== undefined || !(name in read)))
  const all = { ...read, ...given, readOnly: read.readOnly === true || options.readOnly }
  if (all.secret === undefined) throw urlError('has no secret')
  return read.tls === undefined ? all : { ...all, tls: mergeTls(read.tls, options.tls) }
}

function mergeTls (fromUrl: TlsOptions, option: TlsOption | undefined): TlsOption {
  if (typeof option !== 'function') return overrideTls(fromUrl, typeof option === 'object' ? option : null)
  return Object.keys(fromUrl).length === 0 ? option : async () => overrideTls(fromUrl, await option())
}

/** A setting of the URL is replaced by a value in either form, such as `ca` or `caFile`, but never by an unset one. */
function overrideTls (fromUrl: TlsOptions, options: TlsOptions | null): TlsOptions {
  const merged: Record<string, unknown> = { ...options }
  for (const [parameter, option] of Object.entries(tlsParameters)) {
    if (fromUrl[option] === undefined) continue
    for (const name of [parameter, option]) if (isUnset(merged[name])) delete merged[name]
    if (!(parameter in merged)) merged[option] ??= fromUrl[option]
  }
  return merged
}

function isUnset (value: unknown): boolean {
  return !value || (value as { length?: number }).length === 0
}

function readUrl (given: string): Omit<UrlOptions, 'tls'> & { tls?: TlsOptions } {
  // An env file of Docker keeps the quotes around a value.
  const text = given.trim().replace(/^(["'])(.*)\1$/s, '$2').trim()
  if (/^(|undefined|null)$/.test(text)) {
    throw new TypeError(
      `connect() needs a URL like ${EXAMPLE}, or options, and got nothing. Is the environment variable set?`
    )
  }
  const [, secure, rest] = /^quorum-level(s|\+tls)?:\/\/(.*)$/is.exec(text) ?? []
  if (rest === undefined) throw urlError('must begin with quorum-level://, or with quorum-levels:// for TLS')
  // Split at the last @, so that a base64 secret needs no escapes.
  const at = rest.lastIndexOf('@')
  const [, hosts = '', path, query = ''] = /^([^/?#]*)(\/[^?#]*)?(?:\?([^#]*))?$/.exec(rest.slice(at + 1)) ?? []
  const secret = at === -1 ? undefined : readLogin(rest.slice(0, at))
  if (rest.includes('#', at)) throw urlError('has a # after its hosts')
  if (path !== undefined && path !== '/') throw urlError('can have no path. For a part of the data, use db.sublevel()')

  const values = readQuery(query)
  const tls = Object.fromEntries(Object.entries(tlsParameters)
    .flatMap(([name, option]) => values.has(name) ? [[option, values.get(name)]] : []))
  const impliesTls = secure !== undefined || Object.keys(tls).length > 0
  const asksTls = flagOf(values, 'tls')
  if (asksTls === false && impliesTls) throw urlError('asks for TLS, and has tls=false')
  return {
    peers: readHosts(hosts),
    secret,
    readOnly: flagOf(values, 'readOnly'),
    ...Object.fromEntries(numberParameters.flatMap(name => values.has(name) ? [[name, numberOf(values, name)]] : [])),
    ...(impliesTls || asksTls === true) && { tls }
  }
}

/** `:SECRET`, in the place of a password, or just `SECRET`. */
function readLogin (login: string): Uint8Array {
  if (/\?\w+=/.test(login)) throw urlError('has an @ in a parameter, or a ? in its secret. Write them as %40 and %3F')
  if (/^[^:]+:/.test(login)) throw urlError('can have no user name. In a secret, write : as %3A')
  const secret = login.replace(/^:/, '')
  if (/^\$(\{\w+\}|\(\w+\)|[A-Z_]+)$/.test(secret)) throw urlError('has the name of a variable in place of its secret')
  const bytes = decode(secret)
  if (bytes.length < SECRET_BYTES_MIN) throw urlError(`needs a secret of at least ${SECRET_BYTES_MIN} bytes`)
  return bytes
}

/** As on the command line: `HOST:PORT`, `dns:NAME:PORT` or `srv:NAME`. The port may be left out. */
function readHosts (hosts: string): Peers {
  const list = decodeText(hosts).split(/[\s,]+/).filter(host => host !== '')
  if (list.length === 0) throw urlError('has no host')
  return list.map((text, i) => {
    // In `dns:3000` and `srv:3000`, the first part is a host name.
    const [, kind, name = text] = /^(dns|srv):(?!\d+$)(.+)$/.exec(text) ?? []
    try {
      const hasPort = kind !== 'srv' && /:\d*$/.test(name)
      const { host, port } = readAddress(hasPort ? name : `${name}:${DEFAULT_PORT}`, '', true, () => {})
      return kind === 'srv' ? { srv: host } : kind === 'dns' ? { dns: host, port } : { host, port }
    } catch {
      throw urlError(`has a host, number ${i + 1}, that is not like db1:3000, [::1]:3000, dns:NAME:3000 or srv:NAME`)
    }
  })
}

/** An unknown parameter is an error, since it may be one that should protect the connection. */
function readQuery (query: string): Map<string, string> {
  const values = new Map<string, string>()
  for (const [i, pair] of query.split('&').filter(pair => pair !== '').entries()) {
    const [, typed = '', value = 'true'] = /^([^=]*)(?:=(.*))?$/s.exec(pair) ?? []
    const plain = typed.trim().toLowerCase().replaceAll(/[-_]/g, '').replace(/^ssl$/, 'tls')
    const name = parameters.find(name => name.toLowerCase() === plain)
    if (name === undefined) {
      const hint = hintFor(plain, parameters) || `. There are: ${parameters.join(', ')}`
      throw new TypeError(`Parameter ${i + 1} of the URL is unknown${hint}`)
    }
    if (values.has(name)) throw urlError(`has the parameter '${name}' twice`)
    if (value === '') throw urlError(`has no value for the parameter '${name}'`)
    values.set(name, decodeText(value))
  }
  return values
}

function flagOf (values: ReadonlyMap<string, string>, name: string): boolean | undefined {
  const text = values.get(name)
  if (text === undefined) return undefined
  if (!/^(true|1|yes|on|false|0|no|off)$/i.test(text)) throw urlError(`must have ${name}=true or ${name}=false`)
  return /^(true|1|yes|on)$/i.test(text)
}

function numberOf (values: ReadonlyMap<string, string>, name: string): number {
  const text = values.get(name) ?? ''
  if (!/^\d+$/.test(text)) throw urlError(`must have a number of milliseconds for '${name}'`)
  return Number(text)
}

/** Percent-decodes, leaving `+` and any stray `%` unchanged. */
function decode (text: string): Uint8Array {
  return Uint8Array.from(text.split(/(%[\da-f]{2})/i)
    .flatMap((part, i) => i % 2 === 1 ? parseInt(part.slice(1), 16) : [...toBytes(part)]))
}

function decodeText (text: string): string {
  return new TextDecoder().decode(decode(text))
}

function urlError (problem: string): TypeError {
  return new TypeError(`The URL of connect() ${problem}. An example: ${EXAMPLE}`)
}
