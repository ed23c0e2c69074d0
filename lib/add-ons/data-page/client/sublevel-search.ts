/** Finds the sublevels in which a key has a prefix. A program under `run` knows its keys without their sublevel. */
import type { Entry } from '../../http-api/protocol.ts'
import { call } from './api.ts'
import { escapeBytes, parseBytes } from './byte-text.ts'

/** Each sublevel costs three requests, so a search ends after this many, or at this many matches. */
const SEARCH_MAX = { sublevels: 200, matches: 10 }

/**
 * Yields each `!name!` whose sublevel has a key that begins with `prefix`, outer sublevels first. Yields null at the
 * end if some were not searched. Both are in the notation of `escapeBytes()`.
 */
export async function * sublevelsWith (prefix: string, signal: AbortSignal): AsyncGenerator<string | null> {
  async function firstKey (range: object): Promise<string | undefined> {
    const { lines: [entry] } = await call<Pick<Entry, 'key'>>('scan', { ...range, limit: 1, keysOnly: true }, signal)
    return entry && escapeBytes(entry.key)
  }
  const parents = ['']
  let [searched, matches] = [0, 0]
  for (const parent of parents) {
    const lt = parseBytes(`${parent}"`)
    for (let from = `${parent}!`, key; (key = await firstKey({ gte: parseBytes(from), lt })) !== undefined;) {
      if (++searched > SEARCH_MAX.sublevels || matches === SEARCH_MAX.matches) return yield null
      const end = key.indexOf('!', parent.length + 1)
      from = end === -1 ? `${key}\\x00` : `${key.slice(0, end)}"`
      if (end === -1) continue
      const sublevel = key.slice(0, end + 1)
      parents.push(sublevel)
      if (await firstKey({ prefix: parseBytes(sublevel + prefix) }) === undefined) continue
      matches++
      yield sublevel
    }
  }
}
