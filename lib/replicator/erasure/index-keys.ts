/**
 * Finds the index keys of the `table` add-on, which contain values of rows, and so must be erased with them. See
 * `spec/tables.md`.
 */
import { compareBytes } from '../../base/bytes.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import type { Store } from '../../store/store.ts'

const bytesOf = (text: string): Uint8Array => Buffer.from(text, 'latin1')
const textOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1')

/** Returns the index ranges of the tables in which the range begins or ends, unless it already covers them. */
export async function indexRangesOf (store: Store, [gte, lt]: KeyRange): Promise<KeyRange[]> {
  const ranges: KeyRange[] = []
  for (const sublevel of new Set([gte, lt].map(key => /^(![^!]+!)+/.exec(textOf(key))?.[0]))) {
    if (sublevel === undefined) continue
    const name = `${sublevel.slice(0, -1)}.table`
    const range: KeyRange = [bytesOf(`${name}!`), bytesOf(`${name}"`)]
    const isCovered = compareBytes(range[1], lt) <= 0
    if (!isCovered && await store.get(bytesOf(`${name}!definitions`)) !== undefined) ranges.push(range)
  }
  return ranges
}

export function isIndexEntry (key: Uint8Array): boolean {
  return /\.table!\d+\//.test(textOf(key))
}
