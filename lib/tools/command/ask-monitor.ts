import type { RequestTls } from '../../add-ons/monitor/ask.ts'
import { fetchFromMonitor, describeInvalidUrl, hostOf, readUrl, withoutLogin } from '../../add-ons/monitor/ask.ts'
import type { TlsSource } from '../../config/tls-source.ts'
import { UsageError } from './command.ts'

/** Whether this is a URL, or `HOST:PORT` with or without a login and a path. Else it may be a directory. */
export function isAddress (text: string): boolean {
  return /^https?:\/\//i.test(text) || /^([^/\\]*@)?([^\s/\\:@]+|\[[\da-f:.]+\]):\d+(\/|$)/i.test(text)
}

/** Reads the address of a monitor as a person types it: by default HTTP, or HTTPS with `tls`. It may have a login. */
export function monitorAt (text: string, tls: TlsSource | null = null): URL {
  const scheme = tls === null ? 'http' : 'https'
  const url = readUrl(isAddress(text) && !/^https?:\/\//i.test(text) ? `${scheme}://${text}` : text)
  if (url !== null) return url
  throw new UsageError(`An address is like db1:9000 or https://db1/monitor, not ${describeInvalidUrl(text)}`)
}

/** For requests to the `typed` addresses, and to those that their monitors name. */
export function requestTlsOf (tls: TlsSource | null, typed: readonly URL[]): RequestTls {
  return { tls, peers: typed.map(url => ({ host: hostOf(url), port: Number(url.port) })), discovery: [] }
}

/** Gets a file of a monitor, which has these fields, as all versions do. */
export async function askMonitor<Answer extends { name: string }> (
  url: URL,
  file: string,
  fields: ReadonlyArray<keyof Answer & string>,
  tls: RequestTls,
  timeoutMs = 10_000
): Promise<Answer> {
  try {
    const answer = await fetchFromMonitor(url, file, timeoutMs, tls)
    // Each has the name of its node; but so may what something else tells.
    if (!['name', ...fields].every(field => Object.hasOwn(Object(answer), field))) {
      throw new Error('what answers there is no monitor')
    }
    return answer as Answer
  } catch (error) {
    throw new Error(`${withoutLogin(url).href}: ${(error as Error).message}`)
  }
}
