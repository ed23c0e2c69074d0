import { isIP, isIPv6 } from 'node:net'
import { quotedAddress } from '../base/quoted.ts'

/** Matches `[scheme://]host[:port][/path]`. */
const urlParts = /^(?:[a-z][\w+.-]*:\/\/)?(\[[^\]]+\]|[^\s:/?#@[\]]+)(?::(\d+))?(?:[/?#].*)?$/i

/**
 * Strips surrounding spaces and IPv6 brackets from a host. For an invalid host, throws a TypeError that names `option`
 * and suggests a correction.
 */
export function readHost (text: string, option: string): string {
  const host = withoutBrackets(text.trim())
  if (isIP(host) !== 0 || /^[^\s:/?#@[\]]+$/.test(host)) return host

  const [, name, port] = urlParts.exec(host) ?? []
  const advice =
    name === undefined ? '' : `: write host: '${withoutBrackets(name)}'${port === undefined ? '' : `, port: ${port}`}`
  throw new TypeError(
    `The option '${option}' must be a host name or an IP address, without a scheme, port or path, ` +
      `and ${quotedAddress(text)} is not${advice}`
  )
}

/** Whether two hosts are equal after normalisation. */
export function isSameHost (a: string, b: string): boolean {
  return a === b || canonicalHost(a) === canonicalHost(b)
}

function canonicalHost (host: string): string {
  // `URL` shortens an IPv6 address, but rejects a zone id such as `%eth0`.
  if (isIPv6(host) && !host.includes('%')) return new URL(`http://[${host}]`).hostname
  return host.toLowerCase().replace(/\.$/, '')
}

function withoutBrackets (host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1')
}
