/** Reads the `--health` of `quorum-level run`. */
import { isIP } from 'node:net'
import { isLoopback } from '../../../run/forward/loopback.ts'
import type { Forward } from '../../../run/forward/messages.ts'
import { ownAddresses } from '../../../run/forward/own-addresses.ts'
import type { HealthCheck } from '../../../run/health-check.ts'
import { UsageError } from '../command.ts'

const LOOPBACK = ['127.0.0.1', '::1']
const EXAMPLE = 'http://127.0.0.1:8080/health'

/** `taken` has the node's own ports. No message quotes the text, whose query may hold a token. */
export function readHealth (
  given: string, forwards: readonly Forward[], taken: ReadonlyArray<number | undefined>
): HealthCheck {
  const text = given.trim()
  if (text.startsWith('/')) return checkOfPath(text, forwards)
  const url = URL.parse(text)
  if (url === null || !/^https?:$/.test(url.protocol)) {
    throw new UsageError(`--health takes a path that begins with a slash, or a URL like ${EXAMPLE}`)
  }
  const host = url.hostname.replace(/^\[|\]$/g, '')
  if (host !== 'localhost' && !(isIP(host) !== 0 && isLoopback(host))) {
    throw new UsageError('--health asks only this machine: its host must be 127.0.0.1, [::1] or localhost')
  }
  const port = Number(url.port || (url.protocol === 'https:' ? 443 : 80))
  if (taken.includes(port) || forwards.some(forward => forward.port === port)) {
    throw new UsageError(`--health needs the program's own port, but ${port} is one of the supervisor's`)
  }
  return { url, addresses: () => LOOPBACK }
}

function checkOfPath (path: string, [forward]: readonly Forward[]): HealthCheck {
  if (forward === undefined) {
    throw new UsageError(`Without --forward, --health needs the program's port: give a URL like ${EXAMPLE}`)
  }
  // The program may listen only on the address that the other machines use.
  const addresses = (): string[] => [...LOOPBACK, ...ownAddresses()]
  return { url: new URL(`http://localhost:${forward.target}${path}`), addresses }
}
