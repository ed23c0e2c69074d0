/** Keeps a program from starting while its key or an index has times in another form, which its calls would miss. */
import { codes, OWN_FAULT } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { describeKey, TableError } from './errors.ts'
import { hasOtherTimeForm, OTHER_FORM, timeFields } from './indexed-times.ts'
import type { Index } from './keys.ts'
import { decodeKey, entryPrefix, isRowKey, parseRow, rangeOf } from './keys.ts'
import { readStoredDescription } from './schema/describe.ts'
import { DESCRIPTION_LENGTH_MAX, readDescription } from './schema/description.ts'
import type { KeyRange, TableStorage } from './storage.ts'
import { rowAt } from './storage.ts'

const PAGE_ENTRIES = 1000

/** The positions of the time fields in an index, or in the key if `index` is undefined. */
interface TimePlace {
  readonly index: Index | undefined
  readonly positions: readonly number[]
}

/**
 * Searches the key and the indexes for such times, unless the stored description says that this is done. Resolves with
 * the description to store, so each start is refused until the rows are converted.
 */
export async function describeConverted (
  storage: TableStorage, indexes: readonly Index[], description: string | undefined,
  build: (index: Index) => Promise<void>, signal: AbortSignal | undefined
): Promise<string | undefined> {
  const parsed = readDescription(description)
  const places = [undefined, ...indexes].flatMap(index => {
    const fields = index?.fields ?? storage.declared.key ?? []
    const positions = timeFields(parsed, fields).map(field => fields.indexOf(field))
    return positions.length === 0 ? [] : [{ index, positions }]
  })
  if (description === undefined || places.length === 0) return description
  const unique = places.filter(({ index }) => index?.unique !== false)
  const plain = places.filter(({ index }) => index?.unique === false)
  // An equal description alone proves nothing: 1.2.0 stored it without a search, and an index may be newer.
  // Release 2.0.0 looks for exactly the first mark, at the start.
  const uniqueMark = `{${markOf('$comment', unique)}`
  const wholeMark = uniqueMark + markOf('x-comment', plain)
  const stored = await readStoredDescription(storage) ?? ''
  const unsearched = [...stored.startsWith(uniqueMark) ? [] : unique, ...stored.startsWith(wholeMark) ? [] : plain]
  for (const { index, positions } of unsearched) {
    if (index !== undefined) await build(index)
    const key = await (index ? findInIndex(storage, index, positions, signal) : findInKeys(storage, positions, signal))
    if (key !== undefined) throw unconvertedError(storage, index, key)
  }
  const marked = [wholeMark, uniqueMark].map(mark => mark + description.slice(1))
  return marked.find(text => text.length <= DESCRIPTION_LENGTH_MAX) ?? description
}

/** A member of the description's JSON that lists searched places; empty if there are none. */
function markOf (keyword: string, places: readonly TimePlace[]): string {
  const names = places.flatMap(({ index, positions }) => positions.map(position => `${index?.id ?? 0}.${position}`))
  return names.length === 0 ? '' : `"${keyword}":"converted ${names.join()}",`
}

function unconvertedError (storage: TableStorage, index: Index | undefined, key: string): TableError {
  const place = index === undefined ? 'the key' : `the index ${quoted(index.name)}`
  const message = `The row ${describeKey(storage.declared, key)} of the table ${storage.name} has a time that is ` +
    `not in the form of toISOString(), so ${place} would miss it. Before ready(), convert all such rows with the ` +
    'loop in docs/table-changes.md#convert-old-times, or let the schema allow only their form'
  const error = new TableError(codes.invalidRow, message, { ...index && { index: index.name }, key })
  return Object.assign(error, { [OWN_FAULT]: true })
}

async function findInKeys (
  storage: TableStorage, positions: readonly number[], signal: AbortSignal | undefined
): Promise<string | undefined> {
  for (let range: KeyRange = {}; ;) {
    signal?.throwIfAborted()
    let last: string | undefined
    for await (const key of storage.keys(undefined, 'rows', { ...range, limit: PAGE_ENTRIES })) {
      const values = isRowKey(key) ? decodeKey(storage.declared.key, key) : null
      if (positions.some(position => OTHER_FORM.test(String(values?.[position])))) return key
      last = key
    }
    if (last === undefined) return undefined
    range = { gt: last }
  }
}

async function findInIndex (
  storage: TableStorage, { id, fields, lower }: Index, positions: readonly number[], signal: AbortSignal | undefined
): Promise<string | undefined> {
  const { gte: prefix, lt } = rangeOf(entryPrefix(id))
  const isSuspect = (terms: readonly string[], position: number): boolean => {
    const text = terms[position]?.slice('s'.length) ?? ''
    return OTHER_FORM.test(lower?.includes(fields[position] as string) === true ? text.toUpperCase() : text)
  }
  for (let gt = prefix; ;) {
    signal?.throwIfAborted()
    const { entries, isCut } = await storage.scan(undefined, 'meta', { gt, lt, limit: PAGE_ENTRIES })
    for (const [entry, key] of entries) {
      const terms = entry.slice(prefix.length).split('\0')
      if (!positions.some(position => isSuspect(terms, position))) continue
      // The entry may be stale.
      const row = parseRow((await storage.read(undefined, [rowAt(key)]))[0])
      if (row !== undefined && positions.some(at => hasOtherTimeForm(row, fields[at] as string))) return key
    }
    if (entries.length < PAGE_ENTRIES && !isCut) return undefined
    gt = entries.at(-1)?.[0] as string
  }
}
