/** Keeps a new schema from writing times into a unique index that holds some in another form. */
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { describeKey, TableError } from './errors.ts'
import { hasOtherTimeForm, timeFields } from './indexed-times.ts'
import type { Index } from './keys.ts'
import { entryPrefix, parseRow, rangeOf } from './keys.ts'
import { DESCRIPTION_LENGTH_MAX, readDescription } from './schema/description.ts'
import type { TableStorage } from './storage.ts'
import { DESCRIPTION, rowAt } from './storage.ts'

const PAGE_ENTRIES = 1000
/** An encoded term that may be such a time. An index can hold it in lower case. */
const SUSPECT = /^s\d{4}-\d\d-\d\d(?!T\d\d:\d\d:\d\d\.\d{3}Z$)[T ]\d\d/i

/**
 * Searches the unique indexes of times, unless the stored description is this one, and names them. Resolves with the
 * description to store, so each start is refused until the rows are converted.
 */
export async function describeConverted (
  storage: TableStorage, indexes: readonly Index[], description: string | undefined,
  build: (index: Index) => Promise<void>, signal: AbortSignal | undefined
): Promise<string | undefined> {
  const parsed = readDescription(description)
  const timed = indexes.filter(({ unique, fields }) => unique && timeFields(parsed, fields).length > 0)
  if (description === undefined || timed.length === 0) return description
  // An equal description alone proves nothing: 1.2.0 stored it without a search, and an index may be newer.
  const marked = `{"$comment":"converted ${timed.map(({ id }) => id).join()}",${description.slice(1)}`
  if ((await storage.read(undefined, [DESCRIPTION]))[0] === marked) return marked
  for (const index of timed) {
    await build(index)
    const key = await findUnconverted(storage, index, timeFields(parsed, index.fields), signal)
    if (key === undefined) continue
    const message = `The row ${describeKey(storage.declared, key)} of the table ${storage.name} has a time that is ` +
      `not in the form of toISOString(), so the unique index ${quoted(index.name)} would accept that time again. ` +
      'Before ready(), convert the rows in otherTimeForms of check(), or let the schema allow only their form. ' +
      'See docs/tables.md#times'
    throw new TableError(codes.invalidRow, message, { index: index.name, key })
  }
  return marked.length <= DESCRIPTION_LENGTH_MAX ? marked : description
}

async function findUnconverted (
  storage: TableStorage, { id, fields }: Index, times: readonly string[], signal: AbortSignal | undefined
): Promise<string | undefined> {
  const { gte: prefix, lt } = rangeOf(entryPrefix(id))
  for (let gt = prefix; ;) {
    signal?.throwIfAborted()
    const { entries, isCut } = await storage.scan(undefined, 'meta', { gt, lt, limit: PAGE_ENTRIES })
    for (const [entry, key] of entries) {
      const terms = entry.slice(prefix.length).split('\0')
      if (!times.some(field => SUSPECT.test(terms[fields.indexOf(field)] ?? ''))) continue
      // The entry may be stale.
      const row = parseRow((await storage.read(undefined, [rowAt(key)]))[0])
      if (row !== undefined && times.some(field => hasOtherTimeForm(row, field))) return key
    }
    if (entries.length < PAGE_ENTRIES && !isCut) return undefined
    gt = entries.at(-1)?.[0] as string
  }
}
