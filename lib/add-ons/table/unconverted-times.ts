/** Keeps a new schema from writing times into a key or a unique index that holds some in another form. */
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { describeKey, TableError } from './errors.ts'
import { hasOtherTimeForm, OTHER_FORM, timeFields } from './indexed-times.ts'
import type { Index } from './keys.ts'
import { decodeKey, entryPrefix, isRowKey, parseRow, rangeOf } from './keys.ts'
import { DESCRIPTION_LENGTH_MAX, readDescription } from './schema/description.ts'
import type { KeyRange, TableStorage } from './storage.ts'
import { DESCRIPTION, rowAt } from './storage.ts'

const PAGE_ENTRIES = 1000
/** An encoded term that may be such a time. An index can hold it in lower case. */
const SUSPECT = /^s\d{4}-\d\d-\d\d(?!T\d\d:\d\d:\d\d\.\d{3}Z$)[T ]\d\d/i

/**
 * Searches the key and the unique indexes for such times, unless the stored description says that this is done.
 * Resolves with the description to store, so each start is refused until the rows are converted.
 */
export async function describeConverted (
  storage: TableStorage, indexes: readonly Index[], description: string | undefined,
  build: (index: Index) => Promise<void>, signal: AbortSignal | undefined
): Promise<string | undefined> {
  const parsed = readDescription(description)
  const timed = [undefined, ...indexes.filter(({ unique }) => unique)].flatMap(index => {
    const fields = index?.fields ?? storage.declared.key ?? []
    const positions = timeFields(parsed, fields).map(field => fields.indexOf(field))
    return positions.length === 0 ? [] : [{ index, positions }]
  })
  if (description === undefined || timed.length === 0) return description
  // An equal description alone proves nothing: 1.2.0 stored it without a search, and an index may be newer.
  const places = timed.flatMap(({ index, positions }) => positions.map(position => `${index?.id ?? 0}.${position}`))
  const mark = `{"$comment":"converted ${places.join()}",`
  const [stored] = await storage.read(undefined, [DESCRIPTION])
  for (const { index, positions } of stored?.startsWith(mark) === true ? [] : timed) {
    if (index !== undefined) await build(index)
    const key = await (index ? findInIndex(storage, index, positions, signal) : findInKeys(storage, positions, signal))
    if (key === undefined) continue
    const message = `The row ${describeKey(storage.declared, key)} of the table ${storage.name} has a time that is ` +
      `not in the form of toISOString(), so ${index ? `the unique index ${quoted(index.name)}` : 'the key'} would ` +
      'accept that time again. Before ready(), convert the rows in otherTimeForms of check(), or let the schema ' +
      'allow only their form. See docs/tables.md#times'
    throw new TableError(codes.invalidRow, message, { ...index && { index: index.name }, key })
  }
  const marked = mark + description.slice(1)
  return marked.length <= DESCRIPTION_LENGTH_MAX ? marked : description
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
  storage: TableStorage, { id, fields }: Index, positions: readonly number[], signal: AbortSignal | undefined
): Promise<string | undefined> {
  const { gte: prefix, lt } = rangeOf(entryPrefix(id))
  for (let gt = prefix; ;) {
    signal?.throwIfAborted()
    const { entries, isCut } = await storage.scan(undefined, 'meta', { gt, lt, limit: PAGE_ENTRIES })
    for (const [entry, key] of entries) {
      const terms = entry.slice(prefix.length).split('\0')
      if (!positions.some(position => SUSPECT.test(terms[position] ?? ''))) continue
      // The entry may be stale.
      const row = parseRow((await storage.read(undefined, [rowAt(key)]))[0])
      if (row !== undefined && positions.some(at => hasOtherTimeForm(row, fields[at] as string))) return key
    }
    if (entries.length < PAGE_ENTRIES && !isCut) return undefined
    gt = entries.at(-1)?.[0] as string
  }
}
