import { isIP } from 'node:net'

export interface OriginSettings {
  readonly origins: readonly string[]
  readonly ownOrigins: readonly string[] | undefined
}

/** Whether the page that has sent these headers may write. This also holds where CORS allows every origin. */
export function isAllowedOrigin (header: (name: string) => unknown, { origins, ownOrigins }: OriginSettings): boolean {
  const text = (name: string): string => String(header(name) ?? '')
  const [origin, site] = [text('origin'), text('sec-fetch-site')]
  if (origins.includes(origin) || ownOrigins?.includes(origin) === true) return true
  // The browser knows best, but tells only over HTTPS and to loopback addresses.
  if (site !== '') return site === 'same-origin' || site === 'none'
  // A browser sends `Origin` with every POST.
  if (origin === '') return true
  if (ownOrigins !== undefined || !URL.canParse(origin)) return false

  const page = new URL(origin)
  const forwarded = [
    ...text('x-forwarded-host').split(','),
    ...[...text('forwarded').matchAll(/\bhost="?([^";,]+)/gi)].map(([, host]) => host as string)
  ].map(host => host.trim()).filter(host => host !== '')
  const hosts = [...forwarded, text('host')].map(host => `${page.protocol}//${host}`)
    .filter(url => URL.canParse(url)).map(url => new URL(url))
  // Proxies often drop the port.
  if (hosts.some(({ hostname, port }) => hostname === page.hostname && (port === '' || port === page.port))) return true
  // A proxy may have replaced `Host` without naming the original. Then the origin of the site is not known.
  const isProxied = ['x-forwarded-for', 'x-forwarded-proto', 'x-real-ip', 'forwarded', 'via'].some(text)
  return hosts[0] === undefined || isInternal(hosts[0].hostname) || (isProxied && forwarded.length === 0)
}

/** Whether this is how proxies name their upstream servers. */
function isInternal (hostname: string): boolean {
  return isIP(hostname) !== 0 || !hostname.includes('.') || /\.(internal|local|localhost|svc)$/.test(hostname)
}
