/**
 * Enforces a unique index before its build has ended, by searching the rows that the build has not reached.
 *
 * The search reads outside of the write's transaction, which would otherwise conflict with every write to those rows.
 * That is safe because the transaction has read the value's entry. A write that takes the value meanwhile, and a step
 * of the build that reaches a row with it, both write that entry, and so cause a conflict.
 */
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { PerTransaction } from '../handle/call-order.ts'
import { parseProgress } from './build.ts'
import { indexNamed } from './definitions.ts'
import type { StoredEntry } from './entries.ts'
import { liveEntries } from './entries.ts'
import { TableError } from './errors.ts'
import type { Entry, Index } from './keys.ts'
import { isRowKey, parseRow } from './keys.ts'
import { completedFor } from './missing-defaults.ts'
import { entriesOf } from './row-entries.ts'
import type { TableStorage } from './storage.ts'
import { DEFINITIONS, progressAt, rowAt } from './storage.ts'

const ROWS_MAX = 10_000
/** The most characters of rows and their entries that a search handles. */
const SIZE_MAX = 32 * 2 ** 20
const PAGE_ROWS = 1000

/** The keys of the rows that should have each entry. */
type Holders = Map<string, string[]>

interface Search {
  /** Undefined if the unbuilt rows exceed a limit. */
  holders?: Promise<Holders | undefined>
}

/** The writes of one transaction share a search. */
const searches = new PerTransaction<Search>(() => ({}))

/**
 * Returns each of the `wanted` entries with each unbuilt row that has its value, as committed. Throws if there are too
 * many such rows to search, unless the write may be the correction of a duplicate that has stopped the build.
 */
export async function unbuiltEntries (
  storage: TableStorage, tx: Transaction, index: Index, wanted: ReadonlySet<string>, isCorrection: boolean
): Promise<StoredEntry[]> {
  const search = searches.get(tx, storage.prefix + index.id)
  const holders = await (search.holders ??= findHolders(storage, tx, index)) ??
    (isCorrection ? await findHolders(storage, tx, index, wanted) : undefined)
  if (holders === undefined) {
    const message = `The unique index ${quoted(index.name)} of the table ${storage.name} is not built, and too many ` +
      'rows remain to search them for a new value: await ready(), and write again'
    throw Object.assign(new TableError(codes.indexNotReady, message, { index: index.name }), { outcome: 'aborted' })
  }
  return [...wanted].flatMap(entry => holders.get(entry)?.map(key => [entry, key] as const) ?? [])
}

/** Returns those of the `found` entries whose rows still have their values in `tx`. */
export async function stillHeld (
  storage: TableStorage, tx: Transaction, index: Index, found: readonly StoredEntry[]
): Promise<Set<string>> {
  const held = await liveEntries(storage, tx, [index], found)
  for (const [entry, key] of storage.declared.schema === undefined ? [] : found) {
    if (held.has(entry)) continue
    const [text] = await storage.read(tx, [rowAt(key)])
    if ((await entriesWithDefaults(storage, index, key, text)).has(entry)) held.add(entry)
  }
  return held
}

async function entriesWithDefaults (
  { declared }: TableStorage, index: Index, key: string, text: string | undefined
): Promise<Map<string, Entry>> {
  const row = parseRow(text)
  return entriesOf([index], key, row && await completedFor(declared, index, row))
}

/** With `only`, looks for just these entries, and searches a failed build's remaining rows without a limit. */
async function findHolders (
  storage: TableStorage, tx: Transaction, index: Index, only?: ReadonlySet<string>
): Promise<Holders | undefined> {
  const holders: Holders = new Map()
  const [head, progress] = await storage.read(undefined, [DEFINITIONS, progressAt(index.id)])
  const stored = indexNamed(storage.definitionsOf(head), index.name)
  // The build has just ended. That changed the definitions, so the transaction will run again.
  if (stored?.id === index.id && stored.ready) return holders
  const { after, failure } = parseProgress(progress)
  let range = after === undefined ? {} : { gt: after }
  const isLimited = only === undefined || failure === undefined
  const keys = isLimited ? await storage.keys(undefined, 'rows', { ...range, limit: ROWS_MAX + 1 }).all() : []
  if (keys.length > ROWS_MAX) return undefined
  for (let size = 0; ;) {
    tx.signal.throwIfAborted()
    const { entries: rows, isCut } = await storage.scan(undefined, 'rows', { ...range, limit: PAGE_ROWS })
    for (const [key, text] of rows.filter(([key]) => isRowKey(key))) {
      size += text.length
      for (const entry of (await entriesWithDefaults(storage, index, key, text)).keys()) {
        size += entry.length
        if (only?.has(entry) !== false && holders.get(entry)?.push(key) === undefined) holders.set(entry, [key])
      }
      if (isLimited && size > SIZE_MAX) return undefined
    }
    if (rows.length < PAGE_ROWS && !isCut) return holders
    range = { gt: rows.at(-1)?.[0] as string }
  }
}
