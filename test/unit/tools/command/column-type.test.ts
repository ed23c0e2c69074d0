import test from 'tape'
import { ColumnType } from '../../../../lib/tools/command/sql/column-type.ts'

test('a column of numbers gets a type that holds them all', { timeout: 30_000 }, async (t) => {
  for (const [value, type] of [[Number.MAX_SAFE_INTEGER, 'BIGINT'], [0.5, 'DOUBLE'], [2 ** 63, 'DOUBLE'], [-1e300, 'DOUBLE']]) {
    const column = new ColumnType({ fields: 1 })
    column.add(1, 'a')
    column.add(value, 'b')
    t.equal(String(column), type, String(value))
  }
})
