/** The routes that list, read and check tables. */
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { check as checkTable } from '../table/check.ts'
import { PRIMARY } from '../table/definitions.ts'
import { TableError } from '../table/errors.ts'
import { decodeKey, parseRow } from '../table/keys.ts'
import { QueryRange } from '../table/query.ts'
import type { StoredTable } from '../table/stored-table.ts'
import { assertIndex, assertWholeKey, rowKeyOf } from '../table/stored-table.ts'
import { withSnapshot } from './data-routes.ts'
import { topLevelFields } from './described-fields.ts'
import { anyJson, count, cursor, flag, list, object, optional, text, values, fieldError } from './fields.ts'
import { GuardedSnapshot } from './guarded-snapshot.ts'
import { GuardedStorage } from './guarded-table.ts'
import type { AdminNode, Route } from './job.ts'
import { assertKeysFit } from './json-memory.ts'
import { inexactNumberOf } from './json-numbers.ts'
import { JsonText, PIECE_SIZE } from './json-pieces.ts'
import { adminLimits } from './protocol.ts'
import { readAsOf } from './read-as.ts'
import { readOne } from './read-limiter.ts'
import { RequestSnapshot } from './request-snapshot.ts'
import { sublevel, tableFields } from './scope.ts'
import { SearchStep, searchText } from './search.ts'
import { StepBudget } from './step-budget.ts'
import type { TableSnapshot, ScannedEntry } from './table-snapshot.ts'
import { resolveKey, resolveQuery } from './typed-query.ts'
import { versionOf } from './version.ts'

export const tables: Route = (node, request, root) => {
  const fields = object({ sublevel, table: optional(tableFields.table) })(request, 'request')
  const isOne = fields.table !== undefined
  const within = root.prefix(fields.sublevel + (fields.table ?? ''))
  async function describe (snapshot: TableSnapshot, prefix: string): Promise<object[]> {
    const names = sublevelNames(prefix.slice(root.tokenPrefixLength))
    const place = { name: names.at(-1), ...names.length > 1 && { sublevel: names.slice(0, -1) } }
    try {
      const table = await snapshot.table(prefix)
      const { key, description } = table
      const described = description && { description, fields: topLevelFields(description) }
      return [JsonText.of({ ...place, key, indexes: await snapshot.indexes(table), ...described })]
    } catch (error) {
      if (isOne || !(error instanceof TableError)) throw error
      return error.code === codes.tableMismatch ? [{ ...place, unreadable: error.message }] : []
    }
  }
  return {
    collection: { field: 'tables' },
    run: (_signal, reads) => withSnapshot(node, false, async function * (state) {
      const snapshot = new GuardedSnapshot(node.kernel.db, state.options)
      for await (const prefix of isOne ? [within] : snapshot.prefixes(within, reads)) {
        yield await reads.run(() => describe(snapshot, prefix))
      }
      return {}
    })
  }
}

export const row: Route = (node, request, root) => {
  const fields = object({ ...tableFields, key: values })(request, 'request')
  assertKeysFit(request)
  const prefix = root.prefix(fields.sublevel + fields.table)
  return {
    run: (_signal, reads) => readSnapshot(node, snapshot => readOne(reads, async () => {
      const table = await snapshot.table(prefix)
      assertWholeKey(table, fields.key)
      const target = { snapshot, table, index: PRIMARY, budget: new StepBudget() }
      const resolved = await resolveKey(target, fields.key)
      const key = rowKeyOf(table, resolved)
      const readAs = readAsOf(target, fields.key, resolved)
      const json = await snapshot.get(prefix + key)
      if (json === undefined) return { key: null, row: null, version: null, readAs }
      if (parseRow(json) !== undefined) return { ...lineOf(table, key, json), readAs }
      return { key: decodeKey(table.key, key), row: null, version: versionOf(json), readAs }
    }))
  }
}

export const find: Route = (node, request, root) => {
  const { index = PRIMARY, eq = [], all, limit, contains, field, ...query } = object({
    ...tableFields,
    ...{ gt: anyJson, gte: anyJson, lt: anyJson, lte: anyJson, prefix: anyJson, eq: optional(list(anyJson)) },
    ...{ index: optional(text), reverse: flag, after: cursor, limit: optional(count), all: flag },
    ...{ contains: optional(searchText), field: optional(searchText) }
  })(request, 'request')
  assertKeysFit(request)
  if (all && limit !== undefined) throw fieldError('limit', "left out with 'all'")
  if (all && contains !== undefined) throw fieldError('all', "left out with 'contains': a search reads in steps")
  if (field !== undefined && contains === undefined) throw fieldError('field', "left out without 'contains'")
  const prefix = root.prefix(query.sublevel + query.table)
  return {
    collection: { field: 'rows' },
    run: (_signal, reads) => withSnapshot(node, false, async function * (state) {
      const snapshot = new GuardedSnapshot(node.kernel.db, state.options)
      const table = await readOne(reads, () => snapshot.table(prefix))
      assertIndex(table, index)
      root.charge(2 * JSON.stringify(table).length)
      const target = { snapshot, table, index, budget: new StepBudget() }
      const { query: resolved, readAs, warnings } = await readOne(reads, () => resolveQuery(target, { ...query, eq }))
      const search = contains === undefined ? undefined : new SearchStep(table, contains, field)
      const range = new QueryRange(table, index, resolved)
      const page = { left: all ? Infinity : limit ?? adminLimits.pageItems, last: '', end: null as object | null }
      // One more entry shows whether a page follows.
      const entries = snapshot.entries(table, range, page.left + 1)
      async function read (): Promise<object[]> {
        const lines: object[] = []
        for (let size = 0; size < PIECE_SIZE && page.end === null;) {
          const value = await (page.left === 0 ? entries.next().catch(asFurtherRow) : entries.next())
          if (value === undefined || (value.text !== undefined && page.left === 0) || search?.isOver === true) {
            page.end = { cursor: value === undefined ? null : range.cursorAt(page.last) }
            break
          }
          size += value.position.length + (value.text?.length ?? 0)
          if (search !== undefined || value.text !== undefined) page.last = value.position
          if (search?.examine(value) === false || value.text === undefined) continue
          lines.push(lineOf(table, value.key, value.text))
          page.left--
        }
        return lines
      }
      try {
        while (page.end === null) yield await reads.run(read, entries.reader)
        if (query.after === undefined) warnings.push(...search?.warnings ?? [])
        return { ...page.end, examined: search?.examined, readAs, ...warnings.length > 0 && { warnings } }
      } finally {
        await entries.reader.close()
      }
    })
  }
}

export const check: Route = (node, request, root) => {
  const { repair, ...fields } = object({ ...tableFields, repair: flag })(request, 'request')
  const prefix = root.prefix(fields.sublevel + fields.table)
  return {
    ...repair && { change: { table: sublevelNames(prefix).join(' > ') } },
    collection: { field: null },
    async * run (signal, reads) {
      const table = await readSnapshot(node, snapshot => readOne(reads, () => snapshot.table(prefix)))
      const progress = { rows: 0, entries: 0 }
      // After the first yield, an error has the outcome 'unknown', as some steps may commit.
      yield [{ ...progress }]
      const storage = new GuardedStorage(node.replicator, table, reads)
      let wake = (): void => {}
      let isOver = false
      const checking = storage.open().then(() => checkTable(storage, repair, signal, (what, count) => {
        progress[what] += count
        wake()
      })).finally(() => storage.close())
      void Promise.allSettled([checking]).then(() => {
        isOver = true
        wake()
      })
      for (;;) {
        if (isOver) return await checking
        await new Promise<void>(resolve => { wake = resolve })
        yield [{ ...progress }]
      }
    }
  }
}

/** A row that is too large to parse fails only the page that has it, and not the one that looks ahead at it. */
function asFurtherRow (error: ReplicatorError): ScannedEntry {
  if (error.code !== codes.tooLarge) throw error
  return { position: '', key: '', text: '' }
}

function lineOf (table: StoredTable, key: string, json: string): object {
  const line = { key: decodeKey(table.key, key), row: new JsonText(json), version: versionOf(json) }
  // In valid JSON, these characters can only be white space.
  return inexactNumberOf(json) === undefined ? line : { ...line, exactJson: json.replace(/[\t\r\n]/g, ' ') }
}

async function readSnapshot<Result> (
  node: AdminNode, read: (snapshot: TableSnapshot) => Promise<Result>
): Promise<Result> {
  const state = await RequestSnapshot.open(node, false)
  return await read(new GuardedSnapshot(node.kernel.db, state.options)).finally(() => state.close())
}
