import { isIP, isIPv6 } from 'node:net'
import { quotedAddress } from '../base/quoted.ts'

/** An address as URLs have it: a scheme, a host, a port and a path, of which only the host must be there. */
const urlParts = /^(?:[a-z][\w+.-]*:\/\/)?(\[[^\]]+\]|[^\s:/?#@[\]]+)(?::(\d+))?(?:[/?#].*)?$/i

/**
 * The host in a text as people have it: with spaces around it, or an IPv6 address in the brackets of a URL. Throws a
 * TypeError for what is no host, and says what to write instead. `option` names it in the error.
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

/** Whether two texts name the same host, each in its own spelling. */
export function isSameHost (a: string, b: string): boolean {
  return a === b || canonicalHost(a) === canonicalHost(b)
}

function canonicalHost (host: string): string {
  // A URL has an address in its shortest form. The name of a network interface, behind a %, has no place there.
  if (isIPv6(host) && !host.includes('%')) return new URL(`http://[${host}]`).hostname
  return host.toLowerCase().replace(/\.$/, '')
}

function withoutBrackets (host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1')
}
