import { isIP } from 'node:net'

export interface OriginSettings {
  readonly origins: readonly string[]
  readonly ownOrigins: readonly string[] | undefined
}

/**
 * Returns false if the headers show a foreign origin, even where CORS allows every origin. If they are inconclusive,
 * the CORS preflight decides: a push needs one, and `live()` grants none.
 */
export function isAllowedOrigin (header: (name: string) => unknown, { origins, ownOrigins }: OriginSettings): boolean {
  const text = (name: string): string => String(header(name) ?? '')
  const [origin, site] = [text('origin'), text('sec-fetch-site')]
  if (origins.includes(origin) || ownOrigins?.includes(origin) === true) return true
  // `Sec-Fetch-Site` is authoritative, but sent only over HTTPS and to loopback addresses.
  if (site !== '') return site === 'same-origin' || site === 'none'
  // A browser sends `Origin` with every POST.
  if (origin === '') return true
  if (ownOrigins !== undefined || !URL.canParse(origin)) return false

  // A `Host` that differs from `Origin` proves nothing, because a proxy may have replaced it without a trace.
  const host = hostnameOf(text('host'))
  const forwarded = [
    ...text('x-forwarded-host').split(','),
    ...[...text('forwarded').matchAll(/\bhost="?([^";,]+)/gi)].map(([, each]) => each as string)
  ].map(hostnameOf).filter(each => each !== '')
  const [original = host] = forwarded
  return original === host || isInternal(original) || [host, ...forwarded].includes(new URL(origin).hostname)
}

/** Strips the port, which proxies drop and change. Returns '' for an invalid host. */
function hostnameOf (host: string): string {
  const url = `http://${host.trim()}`
  return URL.canParse(url) ? new URL(url).hostname : ''
}

/** Whether the hostname looks like a proxy's upstream server. */
function isInternal (hostname: string): boolean {
  return isIP(hostname) !== 0 || !hostname.includes('.') || /\.(internal|local|localhost|svc)$/.test(hostname)
}
