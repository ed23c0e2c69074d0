/** The operations of the route `write` on rows. */
import { isDeepStrictEqual } from 'node:util'
import { PRIMARY } from '../table/definitions.ts'
import { invalidKey, invalidRow } from '../table/errors.ts'
import { timeFields } from '../table/indexed-times.ts'
import type { Row } from '../table/keys.ts'
import { decodeKey, fieldOf, isObject, KEY_VALUE, keyOfRow, parseRow } from '../table/keys.ts'
import type { StoredTable } from '../table/stored-table.ts'
import { rowKeyOf } from '../table/stored-table.ts'
import { indexedField } from './described-fields.ts'
import { timeFormWarnings } from './field-samples.ts'
import { anyJson, count, flag, list, object, optional, text, values, fieldError } from './fields.ts'
import { assertRowParsable } from './guarded-snapshot.ts'
import { assertKeysFit } from './json-memory.ts'
import { inexactNumberOf } from './json-numbers.ts'
import { JsonText } from './json-pieces.ts'
import type { FieldChange, Warning } from './protocol.ts'
import { checkRow } from './row-check.ts'
import { setAt } from './row-paths.ts'
import type { Scope } from './scope.ts'
import { tableFields } from './scope.ts'
import { withStoredDigits } from './stored-digits.ts'
import { assertTimesUnique, assertWholeMilliseconds, sentTimesOf } from './unique-times.ts'
import { normalTimeOf } from '../table/times.ts'
import { setTypedFields, typedField } from './typed-fields.ts'
import { excerptOf, excludedTypeError, typeOf } from './typed-values.ts'
import { conditionFailed, versionOf } from './version.ts'
import type { OpenTable, Operation, OperationReader, WriteContext } from './write-context.ts'

/** Beyond these limits, a preview reports a subtree as one change, because each change repeats its path. */
const PATH_LENGTH_MAX = 256
const CHANGES_MAX = 1000
/**
 * How many copies of the old row are in memory. The operation and the table each parse it, and an update, which keeps
 * the TTL, also copies it.
 */
const oldRowCopies = { replace: 2, update: 4 }

const ifVersion = optional((json, name) => json === null ? null : text(json, name))
const insertFields = {
  ...tableFields, row: anyJson, typed: optional(list(typedField)), key: optional(values), ttlMs: optional(count)
}
const readPut = object({ ...insertFields, ifVersion, keepTtl: flag })
type PutFields = ReturnType<typeof readPut>

export const insert: OperationReader = (json, root) =>
  putOperation({ ...object(insertFields)(json, 'operations'), ifVersion: null, keepTtl: false }, root)

export const put: OperationReader = (json, root) => putOperation(readPut(json, 'operations'), root)

export const del: OperationReader = (json, root) => {
  const fields = object({ ...tableFields, key: values, ifVersion })(json, 'operations')
  const prefix = root.prefix(fields.sublevel + fields.table)
  return {
    prefix,
    async apply (context) {
      const { stored, table } = await context.table(prefix)
      const key = await withStoredTimes(context, stored, fields.key)
      const json = await readIfVersion(context, stored, rowKeyOf(stored, key), 'replace', fields.ifVersion)
      if (json === undefined) assertKeyTypes(context, stored, key)
      const before = parseRow(json)
      return {
        deleted: await table.del(key as never, { tx: context.tx }),
        ...preview(context, before, {}),
        ...withWarnings(roundedPreviewWarnings(context, before && inexactNumberOf(json as string)))
      }
    }
  }
}

function putOperation ({ row: given, typed = [], ttlMs, keepTtl, ...fields }: PutFields, root: Scope): Operation {
  if (!isObject(given)) throw invalidRow([{ message: 'It must be a JSON object' }])
  if (keepTtl && ttlMs !== undefined) throw fieldError('ttlMs', "left out with 'keepTtl'")
  const prefix = root.prefix(fields.sublevel + fields.table)
  for (const field of typed) root.countJson(field.text)
  return {
    prefix,
    async apply (context) {
      const { tx } = context
      const opened = await context.table(prefix)
      const { stored, table } = opened
      const { description } = stored
      // The transaction may run again, and then needs the row as it was sent.
      const row = typed.length === 0 && description === undefined ? given : structuredClone(given)
      const warnings = await setTypedFields(context, stored, row, typed)
      const sentKey = decodeKey(stored.key, keyFor(stored, row, fields.key)) as unknown[]
      const key = await withStoredTimes(context, stored, sentKey)
      const rowKey = rowKeyOf(stored, key)
      const json = await readIfVersion(context, stored, rowKey, keepTtl ? 'update' : 'replace', fields.ifVersion)
      const before = parseRow(json)
      assertWholeMilliseconds(opened, before, row)
      const sentTimes = sentTimesOf(opened, row)
      if (description !== undefined) {
        checkRow(description, before, row, context.budget)
        // If only some alternatives make a key field a time, `checkRow()` may have formatted it differently from `key`.
        for (const [i, field] of stored.key?.entries() ?? []) setAt(row, field.split('.'), key[i])
      }
      warnings.push(...await timeFormWarnings(context, stored, before, row))
      const after = keepTtl && before !== undefined
        ? await table.update(key as never, () => row, { tx })
        : await table.put(row, { tx, ttlMs, ...stored.key === null && { key: rowKey } })
      if (after === undefined) throw conditionFailed('The row has expired')
      await assertTimesUnique(tx, opened, sentTimes, rowKey, before, after)
      const edited = before && fields.ifVersion !== undefined ? withStoredDigits(json as string, after) : undefined
      if (edited !== undefined) await replaceJson(context, opened, rowKey, edited.json)
      return {
        key,
        version: versionOf(edited?.json ?? JSON.stringify(after)),
        ...preview(context, before, after),
        ...description !== undefined && { checked: 'description' },
        ...withWarnings([...warnings, ...roundedPreviewWarnings(context, edited?.lost)])
      }
    }
  }
}

/** Normalizes the timestamps in a key, unless a row exists under the key as given. */
async function withStoredTimes (context: WriteContext, table: StoredTable, key: unknown[]): Promise<unknown[]> {
  if (table.description === undefined) return key
  const times = timeFields(table.description, table.key ?? [])
  const normal = key.map((value, i) => times.includes(table.key?.[i] ?? '') ? normalTimeOf(value) ?? value : value)
  if (isDeepStrictEqual(key, normal)) return key
  return await context.get(table.prefix + rowKeyOf(table, key)) === undefined ? normal : key
}

function assertKeyTypes ({ budget }: WriteContext, table: StoredTable, key: unknown[]): void {
  for (const [i, value] of key.entries()) {
    const { path = '', ...described } = indexedField(table, PRIMARY, i, budget)
    const refusal = excludedTypeError({ name: excerptOf(path), described }, value)
    if (refusal !== undefined) throw refusal
  }
}

function keyFor (table: StoredTable, row: Row, given: unknown[] | undefined): string {
  if (table.key === null) {
    if (given === undefined) throw invalidKey(`The table ${table.name} has no key fields, so give the row's key`)
    return rowKeyOf(table, given)
  }
  assertKeysFit(table.key.map(field => fieldOf(row, field)))
  const key = keyOfRow(table.key, row)
  if (key === undefined) throw invalidRow([{ message: `Each of [${table.key.join(', ')}] must be ${KEY_VALUE}` }])
  if (given === undefined || rowKeyOf(table, given) === key) return key
  throw invalidRow([{ message: 'Its key cannot change: insert another row, and delete this one' }])
}

async function readIfVersion (
  context: WriteContext, table: StoredTable, key: string, use: keyof typeof oldRowCopies, version?: string | null
): Promise<string | undefined> {
  const json = await context.get(table.prefix + key)
  assertRowParsable(table, key, json, oldRowCopies[use], table.indexes)
  if (version === undefined || version === (json === undefined ? null : versionOf(json))) return json
  if (version === null) throw conditionFailed('The table already has a row with this key')
  throw conditionFailed(`The row was ${json === undefined ? 'deleted' : 'changed'} after it was read`)
}

/** Overwrites the row just stored with the exact text `json`, keeping its TTL. */
async function replaceJson ({ tx }: WriteContext, { storage }: OpenTable, key: string, json: string): Promise<void> {
  const db = storage.level('rows')
  const leftMs = await tx.timeLeft(key, { db })
  await tx.put(key, json, { db, valueEncoding: 'utf8', ...leftMs !== null && { ttlMs: Math.max(1, leftMs) } })
}

/** Warns that a dry run's preview rounds a stored number. */
function roundedPreviewWarnings ({ isDryRun }: WriteContext, number: string | undefined): Warning[] {
  if (!isDryRun || number === undefined) return []
  return [{ message: `The preview shows the stored number ${number.slice(0, 64)} with other digits.` }]
}

function withWarnings (warnings: Warning[]): object {
  return warnings.length === 0 ? {} : { warnings }
}

function preview ({ isDryRun }: WriteContext, before: Row | undefined, after: Row): object {
  return isDryRun ? { changes: JsonText.of(changesOf(before ?? {}, after, '')) } : {}
}

function changesOf (old: object, next: object, parent: string): FieldChange[] {
  return [...new Set([...Object.keys(old), ...Object.keys(next)])].flatMap(name => {
    const [before, after] = [old, next].map(side => Object.hasOwn(side, name) ? (side as Row)[name] : undefined)
    const path = parent + name
    if (isDeepStrictEqual(before, after)) return []
    if (before === undefined || after === undefined) return [{ path, before, after }]
    if (typeOf(before) !== typeOf(after)) return [{ path, before, after, types: [typeOf(before), typeOf(after)] }]
    const isSmall = typeof before === 'object' && path.length < PATH_LENGTH_MAX &&
      [before, after].every(side => Object.keys(side as object).length <= CHANGES_MAX)
    const inner = isSmall ? changesOf(before as object, after as object, `${path}.`) : undefined
    return inner !== undefined && inner.length <= CHANGES_MAX ? inner : [{ path, before, after }]
  })
}
