import type { Mutant } from './index.ts'

const bulk = { file: 'lib/add-ons/table/bulk.ts', test: 'test/sim/table-bulk.test.ts' }
const shortcuts = 'test/unit/add-ons/table/shortcuts.test.ts'

export const tableMutants: readonly Mutant[] = [
  {
    name: 'tables: a shortcut awaits only instances of the global Promise',
    file: 'lib/add-ons/table/writer.ts',
    find: 'isPromise(changed)',
    replace: 'changed instanceof Promise',
    test: shortcuts
  },
  {
    name: 'tables: a shortcut skips the stored TTL',
    file: 'lib/database/transacted-keys.ts',
    find: 'this.#gate.mayHaveTtls !== false',
    replace: 'false',
    test: shortcuts
  },
  {
    name: 'tables: a shortcut skips a TTL that is not stored yet',
    file: 'lib/database/transacted-keys.ts',
    find: 'operation === undefined ? null : this.#ttlOf(operation)',
    replace: 'null',
    test: shortcuts
  },
  {
    name: 'tables: a shortcut ignores the condition of an index',
    file: 'lib/add-ons/table/row-entries.ts',
    find: 'index.each !== undefined || index.where !== undefined',
    replace: 'index.each !== undefined',
    test: shortcuts
  },
  {
    name: 'tables: delMany() follows a cursor where rows can move',
    find: 'if (selection.range.canRowsMove) {',
    replace: 'if (false) {',
    ...bulk
  },
  {
    name: 'tables: a piece has the size of an earlier run',
    find: 'return { piece, count: 0, size: 0 }',
    replace: 'return { piece, count: 0, size: tx.attempt - 1 }',
    ...bulk
  },
  {
    name: 'tables: delMany() takes a lost iterator for the end of its range',
    find: '|| ++losses > RESTARTS_MAX) throw error\n      } finally {\n        await values',
    replace: ') throw error\n        return\n      } finally {\n        await values',
    ...bulk,
    file: 'lib/add-ons/table/reader.ts'
  },
  {
    name: 'tables: an inner default counts as evidence',
    file: 'lib/add-ons/table/schema/element-groups.ts',
    find: '!ignored.has(name)',
    replace: 'true',
    test: 'test/unit/add-ons/table/similar-elements.test.ts'
  },
  {
    name: 'tables: a sort with ties is taken for a kept order',
    file: 'lib/add-ons/table/schema/element-pairs.ts',
    find: "change === 'none' && hasTies",
    replace: 'false',
    test: 'test/unit/add-ons/table/similar-elements.test.ts'
  },
  {
    name: 'tables: a field that the function has removed counts as stripped',
    file: 'lib/add-ons/table/schema/unknown-fields.ts',
    find: 'lostPaths(input, result.value, stamps)',
    replace: 'lostPaths(stored, result.value, stamps)',
    test: 'test/unit/add-ons/table/set-values.test.ts'
  },
  {
    name: "table: a failed call on a row blocks the transaction's later calls",
    file: 'lib/add-ons/handle/call-order.ts',
    find: 'result.then(end, end)',
    replace: 'result.then(end, () => {})',
    test: 'test/unit/add-ons/handle/call-order.test.ts'
  },
  {
    name: 'table: a table stores undefined in an array as null',
    file: 'lib/add-ons/table/schema/losses.ts',
    find: 'inner === undefined && !isArray',
    replace: 'inner === undefined',
    test: 'test/unit/add-ons/table/validation.test.ts'
  },
  {
    name: 'table: a timestamp that is missing from stamps keeps its old value',
    file: 'lib/add-ons/table/schema/untouched.ts',
    find: '!isUnknown && !isRespelling(given, output)',
    replace: 'false',
    test: 'test/unit/add-ons/table/schemas.test.ts'
  },
  {
    name: "tables: a query of a compound index folds the first field's case in every field",
    file: 'lib/add-ons/table/query.ts',
    find: 'foldCase(index, index.fields[i] as string',
    replace: 'foldCase(index, index.fields[0] as string',
    test: 'test/unit/add-ons/table/indexes.test.ts'
  },
  {
    name: "tables: a compound index folds the first field's case in the elements of an array",
    file: 'lib/add-ons/table/row-entries.ts',
    find: 'foldCase(index, index.fields[i] as string',
    replace: 'foldCase(index, index.fields[0] as string',
    test: 'test/unit/add-ons/table/indexes.test.ts'
  },
  {
    name: 'table: an upper bound after eq matches null',
    file: 'lib/add-ons/table/query.ts',
    find: 'this.#raiseStart(this.#prefix + gte)',
    replace: 'this.#raiseStart(gte)',
    test: 'test/unit/add-ons/table/scans.test.ts'
  },
  {
    name: 'table: a transaction commits without an unfinished write',
    file: 'lib/replicator/transactions/transaction.ts',
    find: 'this.#openWrites > 0',
    replace: 'false',
    test: 'test/unit/add-ons/table/unawaited-writes.test.ts'
  },
  {
    name: 'table: a query compares a zoned time as text',
    file: 'lib/add-ons/table/field-values.ts',
    find: '? storedValueOf(value, isTime) : withLength(',
    replace: '? storedValueOf(value, false) : withLength(',
    test: 'test/unit/add-ons/table/indexed-times.test.ts'
  },
  {
    name: 'table: a cursor shows an excluded row',
    file: 'lib/add-ons/table/table.ts',
    find: '= endsAtExcludedRow\n',
    replace: '= false\n',
    test: 'test/unit/add-ons/table/sealed-cursors.test.ts'
  },
  {
    name: 'table: a default that is newer than its index goes unnoticed',
    file: 'lib/add-ons/table/new-defaults.ts',
    find: 'stricter.includes(each) || ',
    replace: '',
    test: 'test/unit/add-ons/table/new-defaults.test.ts'
  },
  {
    name: 'table: a query ignores the fixed precision of a time',
    file: 'lib/add-ons/table/field-values.ts',
    find: 'withLength(jsonOf(value), timeLength)',
    replace: 'jsonOf(value)',
    test: 'test/unit/add-ons/table/fixed-times.test.ts'
  },
  {
    name: 'table: an old row without its default does not hold its unique value',
    file: 'lib/add-ons/table/unbuilt-rows.ts',
    find: 'row && await completedFor(declared, index, row)',
    replace: 'row',
    test: 'test/unit/add-ons/table/new-defaults.test.ts'
  },
  {
    name: "table: the schema's spelling hides a row that has the value as given",
    file: 'lib/add-ons/table/spellings.ts',
    find: ' || await this.#hasRow(tx, index, given)',
    replace: '',
    test: 'test/unit/add-ons/table/normalized-text.test.ts'
  },
  {
    name: 'table: a deletion misses the other spelling in silence',
    file: 'lib/add-ons/table/spellings.ts',
    find: '!await this.#hasRow(tx, index, stored)',
    replace: 'true',
    test: 'test/unit/add-ons/table/normalized-text.test.ts'
  },
  {
    name: 'table: a fallback of the schema leads a lookup to another row',
    file: 'lib/add-ons/table/schema/speller.ts',
    find: 'lettersOf(stored) === lettersOf(given)',
    replace: 'true',
    test: 'test/unit/add-ons/table/normalized-text.test.ts'
  },
  {
    name: 'table: a schema without a converter has no rules',
    file: 'lib/add-ons/table/schema/outline.ts',
    find: 'if (alternatives.length === 0) continue',
    replace: 'if (alternatives.length >= 0) continue',
    test: 'test/unit/add-ons/table/outline.test.ts'
  },
  {
    name: 'table: the outline of valibot has no times',
    file: 'lib/add-ons/table/schema/structure/valibot.ts',
    find: "type === 'iso_timestamp'",
    replace: 'false',
    test: 'test/unit/add-ons/table/outline.test.ts'
  },
  {
    name: 'table: the data tools take an outline for a description',
    file: 'lib/add-ons/table/schema/describe.ts',
    find: 'isOutline && json',
    replace: 'false && json',
    test: 'test/unit/add-ons/table/outline.test.ts'
  },
  {
    name: 'table: any text is a bound for times',
    file: 'lib/add-ons/table/times.ts',
    find: 'return TEXT_BOUND.test(text)',
    replace: 'return true',
    test: 'test/unit/add-ons/table/time-bounds.test.ts'
  },
  {
    name: 'table: updateMany() takes a row again that it has moved ahead',
    file: 'lib/add-ons/table/bulk.ts',
    find: 'if (rowsRemain) for (const { key } of writes) skipped.add(key)',
    replace: '',
    test: 'test/sim/table-bulk.test.ts'
  },
  {
    name: 'table: updateMany() takes the rows of its first piece again',
    file: 'lib/add-ons/table/bulk.ts',
    find: '...rowsRemain ? writes',
    replace: '...false ? writes',
    test: 'test/unit/add-ons/table/update-many.test.ts'
  },
  {
    name: 'table: updateMany() blocks the event loop for a whole piece',
    file: 'lib/add-ons/table/paced.ts',
    find: 'await nextTurnOf(env)',
    replace: '',
    test: 'test/unit/add-ons/table/update-many.test.ts'
  },
  {
    name: 'table: a changed default of a field of where causes no search',
    file: 'lib/add-ons/table/new-defaults.ts',
    find: 'defaults.includes(where[field])',
    replace: 'true',
    test: 'test/unit/add-ons/table/default-marks.test.ts'
  },
  {
    name: 'table: updateMany() hides its refused rows',
    file: 'lib/add-ons/table/bulk.ts',
    find: '      update.assertNoneRefused()\n',
    replace: '',
    test: 'test/unit/add-ons/table/update-many.test.ts'
  },
  {
    name: 'table: updateMany() drops a TTL',
    file: 'lib/add-ons/table/writer.ts',
    find: 'state, { key, row }, ttl, false)',
    replace: 'state, { key, row }, null, false)',
    test: 'test/unit/add-ons/table/update-many.test.ts'
  },
  {
    name: 'table: a backfill refreshes the stamps',
    file: 'lib/add-ons/table/kept-stamps.ts',
    find: '? this.#keep : this.#stamps',
    replace: '? this.#keep : []',
    test: 'test/unit/add-ons/table/update-many.test.ts'
  },
  {
    name: 'table: an index ignores missing in where',
    file: 'lib/add-ons/table/row-entries.ts',
    find: '(valueOf(index, row, field) ?? null)',
    replace: '(fieldOf(row, field) ?? null)',
    test: 'test/unit/add-ons/table/missing-values.test.ts'
  },
  {
    name: 'table: an invalid row hides that a default differs from missing',
    file: 'lib/add-ons/table/default-probe.ts',
    find: 'if (hasValidRow || completedRows.length > 0) break',
    replace: 'break',
    test: 'test/unit/add-ons/table/missing-values.test.ts'
  },
  {
    name: 'table: an old program leaves no mark for an index that it does not declare',
    file: 'lib/add-ons/table/default-marks.ts',
    find: 'isUndeclared(exposed.index) || ',
    replace: '',
    test: 'test/unit/add-ons/table/default-marks.test.ts'
  },
  {
    name: 'table: an old program leaves no mark for its own index',
    file: 'lib/add-ons/table/default-marks.ts',
    find: ' || isStricterElsewhere(exposed)',
    replace: '',
    test: 'test/unit/add-ons/table/default-marks.test.ts'
  },
  {
    name: 'table: a search clears a mark that has changed meanwhile',
    file: 'lib/add-ons/table/new-defaults.ts',
    find: 'token === tokens[i]',
    replace: 'true',
    test: 'test/unit/add-ons/table/default-marks.test.ts'
  }
]
