import { inexactNumberOf, quoteNumbers } from '../../../add-ons/http-api/json-numbers.ts'
import { READ_BYTES } from '../../../base/bounded-reads.ts'
import { UsageError } from '../command.ts'
import type { Row, RowFormat } from '../rows-output.ts'
import type { Converter, DuckDb, Result } from './duckdb.ts'

/** A page ends once its values have about this many characters. */
const PAGE_LENGTH = 2 ** 16
/** The `returnType` of a result whose query has failed. */
const FAILED = 0
const NUMERIC_TYPE = /(?:INT|INTEGER|BIGNUM|DECIMAL|FLOAT|DOUBLE)$/

/** Yields a result's rows as JSON values, holding about `READ_BYTES` at a time. */
export async function * rowsOf (duckDb: DuckDb, result: Result, format: RowFormat): AsyncGenerator<Row[]> {
  const columns = result.deduplicatedColumnNames()
  // A chunk's own types do not distinguish JSON from text.
  const types = result.columnTypes()
  let rows: Row[] = []
  let length = 0
  const convert: Converter = (value, type) => {
    length += 8 + (typeof value === 'string' ? value.length : 0)
    return toJson(duckDb, value, type, convert)
  }
  // As text, a decimal keeps the zeros at its end.
  const isText = types.map(({ typeId }) => format !== 'json' && duckDb.DuckDBTypeId[typeId] === 'DECIMAL')
  for await (let chunk of result) {
    let cachedLength = 0
    for (let i = 0, count = chunk.rowCount; i < count; i++) {
      const values = chunk.getRowValues(i)
      rows.push(Object.fromEntries(types.map((type, at) => {
        const json = convert(values[at], type, convert)
        return [columns[at], isText[at] === true && json !== null ? String(values[at]) : json]
      })))
      if (length < PAGE_LENGTH) continue
      yield rows
      cachedLength += length
      rows = []
      length = 0
      if (cachedLength < READ_BYTES) continue
      // Recreate the wrapper to free its cached values: a chunk has 2,048 rows of any size.
      chunk = new duckDb.DuckDBDataChunk(chunk.chunk)
      cachedLength = 0
    }
  }
  // Older versions of DuckDB end the stream without an error.
  if (result.returnType === FAILED) {
    throw new UsageError('The query failed after some rows. To see why, upgrade @duckdb/node-api')
  }
  yield rows
}

/** For each column, whether it has numbers. `rowsOf()` gives some of them as strings. */
export function numericColumns (duckDb: DuckDb, result: Result): boolean[] {
  return result.columnTypes().map(({ typeId }) => NUMERIC_TYPE.test(String(duckDb.DuckDBTypeId[typeId])))
}

/** A number becomes a string only if a double would lose digits. Times are in UTC, whatever the machine's zone. */
function toJson (duckDb: DuckDb, ...[value, type, convert]: Parameters<Converter>): unknown {
  if (value === null) return null
  if (type.alias === 'JSON') return parseJson(value as string)
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : String(value)
  switch (duckDb.DuckDBTypeId[type.typeId]) {
    case 'DECIMAL': {
      const digits = String(value).replace(/\D/g, '').replace(/^0+|0+$/g, '')
      return digits.length <= 15 ? Number(String(value)) : String(value)
    }
    case 'TIMESTAMP_TZ': return isoTime((value as { micros: bigint }).micros) ?? String(value)
    case 'INTERVAL': return String(value)
    default: return duckDb.JsonDuckDBValueConverter(value, type, convert)
  }
}

function parseJson (json: string): unknown {
  return JSON.parse(inexactNumberOf(json) === undefined ? json : quoteNumbers(json))
}

/** Undefined beyond the range of a `Date`. */
function isoTime (micros: bigint): string | undefined {
  const rest = (micros % 1000n + 1000n) % 1000n
  const text: string | null = new Date(Number((micros - rest) / 1000n)).toJSON()
  return text?.replace('Z', rest === 0n ? 'Z' : `${String(rest).padStart(3, '0')}Z`)
}
