/**
 * Refuses a timestamp that a unique index holds in another format. This API normalizes timestamps, but programs store
 * their own text, so the index alone would miss the duplicate.
 */
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { nameOf } from '../../database/conditions.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { StoredEntry } from '../table/entries.ts'
import { liveEntries } from '../table/entries.ts'
import { invalidField, TableError } from '../table/errors.ts'
import { stringsIn } from '../table/indexed-times.ts'
import type { Index, Row } from '../table/keys.ts'
import { encodeTerm, ENTRY_LENGTH_MAX, entryPrefix } from '../table/keys.ts'
import { entriesOnlyIn, foldCase } from '../table/row-entries.ts'
import { entryAt } from '../table/storage.ts'
import type { Term } from '../table/types.ts'
import { FINER_DIGITS_REFUSAL, hasFinerDigits, normalTimeOf } from '../table/times.ts'
import type { OpenTable } from './write-context.ts'

/** For each indexed time field, maps normalized values to the text that was sent. */
type SentTimes = ReadonlyMap<string, ReadonlyMap<Term, string>>

/** Refuses a new time that would lose digits in the key or a unique index. Call it before `row` is normalized. */
export function assertWholeMilliseconds ({ uniqueTimes }: OpenTable, before: Row | undefined, row: Row): void {
  for (const field of uniqueTimes) {
    const kept = new Set(before && stringsIn(before, field))
    const isRefused = stringsIn(row, field).some(text => hasFinerDigits(text) && !kept.has(text))
    if (isRefused) throw invalidField(field, FINER_DIGITS_REFUSAL)
  }
}

/** Must be called before the timestamps in `row` are normalized. */
export function sentTimesOf ({ stored, uniqueTimes }: OpenTable, row: Row): Map<Index, SentTimes> {
  const indexes = stored.indexes.filter(({ unique, fields }) => unique && fields.some(field => uniqueTimes.has(field)))
  return new Map(indexes.map(index => {
    const textsIn = (field: string): Map<Term, string> => new Map(stringsIn(row, field).map(text =>
      [foldCase(index, field, normalTimeOf(text) ?? text), foldCase(index, field, text)]))
    return [index, new Map(index.fields.filter(field => uniqueTimes.has(field)).map(field => [field, textsIn(field)]))]
  }))
}

/** Throws if a new unique value is taken with its timestamps as sent, or without `.000`. */
export async function assertTimesUnique (
  tx: Transaction, { storage }: OpenTable, sent: ReadonlyMap<Index, SentTimes>,
  key: string, before: Row | undefined, after: Row
): Promise<void> {
  for (const [index, times] of sent) {
    const others = new Map<string, Term[]>()
    const added = entriesOnlyIn(index, key, after, before ?? {}, storage.entryBudget(tx)) ?? []
    for (const [own, { terms, isExclusive }] of added) {
      for (const form of isExclusive ? otherFormsOf(index, times, terms) : []) {
        const entry = entryPrefix(index.id) + form.map(encodeTerm).join('')
        if (entry !== own && entry.length <= ENTRY_LENGTH_MAX) others.set(entry, form)
      }
    }
    const entries = [...others.keys()]
    const owners = await storage.read(tx, entries.map(entryAt))
    const contested = entries.map((entry, i): StoredEntry => [entry, owners[i] ?? key])
    const [taken] = await liveEntries(storage, tx, [index], contested.filter(([, owner]) => owner !== key))
    if (taken === undefined) continue
    const message = `Another row of the table ${storage.name} already has ` +
      `${others.get(taken)?.map(nameOf).join(', ')} in the unique index ${quoted(index.name)}`
    throw new TableError(codes.condition, message, { index: index.name, key })
  }
}

function otherFormsOf ({ fields }: Index, times: SentTimes, terms: readonly Term[]): Term[][] {
  const texts = fields.map(field => times.get(field))
  return [
    terms.map((term, i) => texts[i]?.get(term) ?? term),
    terms.map((term, i) => texts[i] !== undefined && typeof term === 'string' ? term.replace(/\.000(?=Z$)/i, '') : term)
  ]
}
