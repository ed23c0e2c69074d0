/** Samples other rows to infer a field's type when the table's description omits it. */
import type { AnyLevel } from '../../base/any-level.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { PRIMARY } from '../table/definitions.ts'
import { describeKey } from '../table/errors.ts'
import type { Row } from '../table/keys.ts'
import { decodeKey, parseRow } from '../table/keys.ts'
import { QueryRange } from '../table/query.ts'
import type { StoredTable } from '../table/stored-table.ts'
import { GuardedSnapshot } from './guarded-snapshot.ts'
import type { Warning } from './protocol.ts'
import { valueAt } from './row-paths.ts'
import { hasStoredForm, MILLISECONDS, normalTimeOf, periodOf, TIME_EXAMPLE } from '../table/times.ts'
import { excerptOf, typeOf } from './typed-values.ts'

/**
 * How many rows are sampled at each end of a table: `typed` to infer the type of text that a person entered, and
 * `plain` to check the format of a timestamp.
 */
export const SAMPLE_ROWS = { typed: 100, plain: 2 } as const
/** Sampling a range stops after this many characters. */
const SAMPLE_LENGTH = 2 ** 18
/** The maximum number of timestamps checked per row. */
const TIMES_MAX = 8

/** A JSON type name, `'time'` for an ISO string, or `'milliseconds'`. Null has no kind. */
export type Kind = string

/** For each kind of value that a field has, the stored key of a row that has it. */
export type Sample = ReadonlyMap<Kind, string>

export function kindsOf (value: unknown): Kind[] {
  if (value === undefined || value === null) return []
  if (hasStoredForm(value)) return ['string', 'time']
  const isTime = typeof value === 'number' && value >= MILLISECONDS.gte && value < MILLISECONDS.lt
  return isTime ? ['number', 'milliseconds'] : [typeOf(value)]
}

/** Caches samples. It reads outside the transaction, to avoid conflicts with writes to the sampled rows. */
export class FieldSamples {
  readonly #db: AnyLevel
  readonly #known = new Map<string, Sample>()

  constructor (db: AnyLevel) {
    this.#db = db
  }

  /** Reads `rows` at each end of the table, and at each end of an index that begins with the field. */
  async of (table: StoredTable, path: readonly string[], rows: number): Promise<Sample> {
    const id = JSON.stringify([table.prefix, path, rows])
    const sample = this.#known.get(id) ?? await this.#read(table, path, rows)
    this.#known.set(id, sample)
    return sample
  }

  async #read (table: StoredTable, path: readonly string[], rows: number): Promise<Sample> {
    const index = table.indexes.find(({ fields, ready }) => ready && fields[0] === path.join('.'))
    const ranges = [false, true].flatMap(reverse => [
      new QueryRange(table, PRIMARY, { reverse }),
      ...index === undefined ? [] : [new QueryRange(table, index.name, { gt: null, reverse })]
    ])
    const sample = new Map<Kind, string>()
    // The route `write` also works on a store without snapshots, and a sample needs none.
    const latest = new GuardedSnapshot(this.#db, {})
    for (const range of ranges) {
      const { reader, next } = latest.entries(table, range)
      try {
        for (let count = 0, length = 0; count < rows && length < SAMPLE_LENGTH; count++) {
          // A row that is too large to parse ends the sample, and must not fail the write of another row.
          const entry = await next().catch((error: ReplicatorError) => {
            if (error.code !== codes.tooLarge) throw error
          })
          if (entry === undefined) break
          length += entry.text?.length ?? 0
          for (const kind of kindsOf(valueAt(parseRow(entry.text), path))) sample.set(kind, entry.key)
        }
      } finally {
        await reader.close()
      }
    }
    return sample
  }
}

/** `write` builds the message from the row's display name. */
export function warningAbout (table: StoredTable, key: string, write: (row: string) => string): Warning {
  return { message: write(`the row ${describeKey(table, key)}`), key: decodeKey(table.key, key) }
}

/** Warns of a new time that sorts wrongly among those of other rows. A dry run looks beyond the indexed fields. */
export async function timeFormWarnings (
  { samples, isDryRun }: { readonly samples: FieldSamples, readonly isDryRun: boolean },
  table: StoredTable, before: Row | undefined, row: Row
): Promise<Warning[]> {
  const indexed = [...table.key ?? [], ...table.indexes.flatMap(({ fields }) => fields)]
  const paths = [...new Set([...indexed, ...isDryRun ? Object.keys(row) : []])].map(field => field.split('.'))
  const changed = paths.filter(path => {
    const value = valueAt(row, path)
    return !hasStoredForm(value) && value !== valueAt(before, path) && periodOf(value)?.unit === 'time'
  })
  const warnings: Warning[] = []
  for (const path of changed.slice(0, TIMES_MAX)) {
    const key = (await samples.of(table, path, SAMPLE_ROWS.plain)).get('time')
    if (key === undefined) continue
    const time = valueAt(row, path) as string
    warnings.push(warningAbout(table, key, other => `The time ${excerptOf(time)} in ${excerptOf(path.join('.'))} has ` +
      `another form than that of ${other}, and so sorts wrongly. Write it like ` +
      `${normalTimeOf(time) ?? normalTimeOf(TIME_EXAMPLE)}.`))
  }
  return warnings
}
