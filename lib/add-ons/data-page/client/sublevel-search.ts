/** Finds the sublevels in which a key has a prefix. A program under `run` knows its keys without their sublevel. */
import type { Entry } from '../../http-api/protocol.ts'
import { call } from './api.ts'
import { escapeBytes, parseBytes } from './byte-text.ts'

/** Each sublevel costs two or three requests, so a search ends after this many, or at this many matches. */
const SEARCH_MAX = { sublevels: 1000, matches: 10 }
/** The sublevels that are searched concurrently. A browser has six connections for each server. */
const CONCURRENCY = 6
/** One request lists this many keys or bytes, so it finds many small sublevels. */
const LISTING = { keys: 200, bytes: 2 ** 16 }

/**
 * Yields each `!name!` whose sublevel has a key that begins with `prefix`, outer sublevels first. Yields null at the
 * end if some were not searched. Both are in the notation of `escapeBytes()`. `onProgress` gets the number searched.
 */
export async function * sublevelsWith (
  prefix: string, signal: AbortSignal, onProgress: (count: number) => void
): AsyncGenerator<string | null> {
  /** Each listing that has not ended, as its parent sublevel and its next key. */
  const listings: Listing[] = [{ parent: '', from: '!' }]
  const unsearched: string[] = []
  let searched = 0
  let matches = 0
  let listed = 0
  const hasPrefix = async (sublevel: string): Promise<boolean> =>
    (await keysIn({ prefix: parseBytes(sublevel + prefix), limit: 1 }, signal)).keys.length > 0
  while (unsearched.length + listings.length > 0) {
    // Keys that only look like a sublevel's must not keep a listing going either.
    if (searched >= SEARCH_MAX.sublevels || listed >= 2 * SEARCH_MAX.sublevels) return yield null
    if (unsearched.length === 0) {
      const pages = await Promise.all(listings.splice(0, CONCURRENCY).map(listing => list(listing, signal)))
      listed += pages.length
      unsearched.push(...pages.flatMap(({ sublevels }) => sublevels))
      listings.unshift(...pages.flatMap(({ rest }) => rest ?? []))
      continue
    }
    const sublevels = unsearched.splice(0, CONCURRENCY)
    const results = await Promise.all(sublevels.map(hasPrefix))
    listings.push(...sublevels.map(parent => ({ parent, from: `${parent}!` })))
    onProgress(searched += sublevels.length)
    for (const sublevel of sublevels.filter((_, i) => results[i])) {
      if (matches++ === SEARCH_MAX.matches) return yield null
      yield sublevel
    }
  }
}

interface Listing {
  readonly parent: string
  readonly from: string
}

/** Lists the next sublevels directly below a parent. `rest` is null after the last. */
async function list (
  { parent, from }: Listing, signal: AbortSignal
): Promise<{ sublevels: string[], rest: Listing | null }> {
  const range = { gte: parseBytes(from), lt: parseBytes(`${parent}"`), limit: LISTING.keys }
  const { keys, isCut } = await keysIn(range, signal)
  const sublevelOf = (key: string): string => key.slice(0, key.indexOf('!', parent.length + 1) + 1)
  const sublevels = [...new Set(keys.map(sublevelOf))].filter(sublevel => sublevel !== '')
  const last = keys.at(-1)
  if (last === undefined || (keys.length < LISTING.keys && !isCut)) return { sublevels, rest: null }
  const next = sublevelOf(last) === '' ? `${last}\\x00` : `${sublevelOf(last).slice(0, -1)}"`
  return { sublevels, rest: { parent, from: next } }
}

async function keysIn (range: object, signal: AbortSignal): Promise<{ keys: string[], isCut: boolean }> {
  const { lines, end } =
    await call<Pick<Entry, 'key'>, { isCut?: true }>('scan', { ...range, keysOnly: true }, signal, LISTING.bytes)
  return { keys: lines.map(({ key }) => escapeBytes(key)), isCut: end.isCut === true }
}
