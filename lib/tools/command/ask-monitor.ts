import { askFor, describeWrong, readUrl, withoutLogin } from '../../add-ons/monitor/ask.ts'
import { UsageError } from './command.ts'

/** Whether this is a URL, or `HOST:PORT` with or without a login and a path. Else it may be a directory. */
export function isAddress (text: string): boolean {
  return /^https?:\/\//i.test(text) || /^([^/\\]*@)?([^\s/\\:@]+|\[[\da-f:.]+\]):\d+(\/|$)/i.test(text)
}

/** Reads what a person has typed as the address of a monitor: by default HTTP. It may have a user and a password. */
export function monitorAt (text: string): URL {
  const url = readUrl(isAddress(text) && !/^https?:\/\//i.test(text) ? `http://${text}` : text)
  if (url !== null) return url
  throw new UsageError(`An address is like db1:9000 or https://db1/monitor, not ${describeWrong(text)}`)
}

/** Gets a file of a monitor, which has these fields, as all versions do. */
export async function askMonitor<Answer extends { name: string }> (
  url: URL,
  file: string,
  fields: ReadonlyArray<keyof Answer & string>,
  patienceMs = 10_000
): Promise<Answer> {
  try {
    const told = await askFor(url, file, patienceMs)
    // Each has the name of its node; but so may what something else tells.
    if (!['name', ...fields].every(field => Object.hasOwn(Object(told), field))) {
      throw new Error('what answers there is no monitor')
    }
    return told as Answer
  } catch (error) {
    throw new Error(`${withoutLogin(url).href}: ${(error as Error).message}`)
  }
}
