/** Writes rows of a backup byte for byte, each in one transaction with its entries. */
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { nameOf } from '../../database/conditions.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { DefaultMarks } from './default-marks.ts'
import { liveEntries } from './entries.ts'
import type { EntryPlan, Owners, PlanRequest } from './entry-plan.ts'
import { planEntries } from './entry-plan.ts'
import { describeKey, TableError } from './errors.ts'
import type { Index, Row } from './keys.ts'
import { isRowKey, keyOfRow, parseRow } from './keys.ts'
import { entriesOf } from './row-entries.ts'
import { STEP_SIZE } from './steps.ts'
import type { TableStorage } from './storage.ts'
import { entryAt } from './storage.ts'

export interface BackupRow {
  readonly key: string
  readonly text: string
  readonly ttlMs: number | undefined
}

/** Why a row was left out. */
export interface Refusal {
  readonly cause: 'duplicate' | 'size' | 'invalid'
  readonly index?: string | undefined
  /** For a duplicate: the key of the row that has the value. */
  readonly owner?: string | undefined
  /** A whole sentence, which names the row. */
  readonly message: string
}

export interface RestoreStep {
  /** How many leading rows were processed. */
  done: number
  written: number
  size: number
  readonly refusals: Array<readonly [BackupRow, Refusal]>
}

/**
 * Runs one idempotent restore step. An existing, different row stays unless `overwrite` is set. A dry run writes
 * nothing, so it misses duplicates among the given rows.
 */
export async function restoreRows (
  storage: TableStorage, tx: Transaction, given: readonly BackupRow[], options: { overwrite: boolean, dryRun: boolean }
): Promise<RestoreStep> {
  const [head, ...texts] = await storage.readRows(tx, given.map(({ key }) => key))
  const rows = given.slice(0, texts.length)
  const indexes = storage.definitionsOf(head)?.indexes
  if (indexes === undefined) throw new TableError(codes.notSupported, `There is no table ${storage.name}`)
  const owners = await readOwners(storage, tx, indexes, rows)
  const marks = new DefaultMarks(storage)
  const step: RestoreStep = { done: 0, written: 0, size: 0, refusals: [] }
  for (const [i, old] of rows.entries()) {
    if (step.size > STEP_SIZE) break
    const { key, text, ttlMs } = old
    const present = texts[i]
    step.done++
    step.size += key.length + text.length + (present?.length ?? 0)
    // An identical row may come from an earlier attempt whose outcome was unknown.
    if (present !== undefined && present !== text && !options.overwrite) continue
    const plan = await planRow(storage, tx, old, { indexes, owners, stored: [parseRow(present)] })
    if ('cause' in plan) {
      step.refusals.push([old, plan])
      continue
    }
    step.written++
    for (const [entry] of plan.entries) step.size += entry.length
    if (options.dryRun || (present === text && !options.overwrite)) continue
    for (const [entry, owner] of plan.owners) owners.set(entry, owner)
    await Promise.all([
      tx.put(key, text, { db: storage.level('rows'), valueEncoding: 'utf8', ...ttlMs !== undefined && { ttlMs } }),
      storage.batch(tx, 'meta', plan.entries, ttlMs),
      ...marks.write(tx, indexes, [{ row: parseRow(text) }])
    ])
  }
  return step
}

/**
 * Prefetches the rows' unique-index entries in one call. Indexes on arrays may have very many, so each row's plan reads
 * those itself.
 */
async function readOwners (
  storage: TableStorage, tx: Transaction, indexes: readonly Index[], rows: readonly BackupRow[]
): Promise<Owners> {
  const unique = indexes.filter(({ unique, each }) => unique && each === undefined)
  const entries = unique.length === 0
    ? []
    : rows.flatMap(({ key, text }) => [...entriesOf(unique, key, parseRow(text)).keys()])
  const values = await storage.read(tx, entries.map(entryAt))
  return new Map(entries.map((entry, i) => [entry, values[i]]))
}

async function planRow (
  storage: TableStorage, tx: Transaction, { key, text }: BackupRow,
  read: Pick<PlanRequest, 'indexes' | 'owners' | 'stored'>
): Promise<EntryPlan | Refusal> {
  const fields = storage.declared.key
  const row = parseRow(text)
  if (row === undefined || !isRowKey(key) || (fields !== null && keyOfRow(fields, row) !== key)) {
    return { cause: 'invalid', message: `The value at ${nameOf(key)} is no JSON object, or lies under the wrong key` }
  }
  try {
    const request = { ...read, writes: [{ key, row }], rewritesAll: true, toClean: undefined }
    const plan = await planEntries(storage, tx, request)
    if (plan.refusal === undefined) return plan
    const index = read.indexes.find(({ name }) => name === plan.refusal?.index) as Index
    return await duplicateOf(storage, tx, index, { key, row }, read.owners)
  } catch (error) {
    if (!(error instanceof TableError) || error.code !== codes.tooLarge) throw error
    return { cause: 'size', index: error.index, message: error.message }
  }
}

/** Describes which other row holds one of this row's unique values. */
async function duplicateOf (
  storage: TableStorage, tx: Transaction, index: Index, { key, row }: { key: string, row: Row }, owners: Owners
): Promise<Refusal> {
  const entries = entriesOf([index], key, row)
  const stored = [...entries.keys()].map(entry => [entry, owners.get(entry) ?? key] as const)
  const live = await liveEntries(storage, tx, [index], stored.filter(([, owner]) => owner !== key))
  const [entry = ''] = live
  const owner = owners.get(entry) as string
  const message = `The row ${describeKey(storage.declared, key)} collides with the row ` +
    `${describeKey(storage.declared, owner)}: both have ${entries.get(entry)?.terms.map(nameOf).join(', ')} ` +
    `in the unique index ${quoted(index.name)}`
  return { cause: 'duplicate', index: index.name, owner, message }
}
