/**
 * Enforces the rule of tables: the schema leaves each stored row unchanged, except for `stamps`. Each write checks its
 * own row, independently of earlier writes and value formats. `untouched.ts` protects old values in updates, and
 * `describe.ts` describes rows for the tools. See `spec/tables.md`.
 *
 * Standard Schema does not say which fields a schema knows, or which input an output comes from. An update infers both
 * from further runs of the schema. Where that leaves a doubt, it rejects: add no heuristic.
 */
import { quoted } from '../../../base/quoted.ts'
import type { WriteSlot } from '../../handle/call-order.ts'
import type { Declaration } from '../definitions.ts'
import { ElementPairs } from './element-pairs.ts'
import { describeIssues, invalidRow } from '../errors.ts'
import type { ValuePath } from '../json.ts'
import { asStored, copyOf, equalsJson, fieldNameOf, setField, valueAt } from '../json.ts'
import type { Row } from '../keys.ts'
import { addMissingFields } from './missing-fields.ts'
import type { FieldValues } from '../field-values.ts'
import type { Issue, Schema, Validation } from '../types.ts'
import { ignoredIssue, keepUnknownFields, unpairedIssue } from './unknown-fields.ts'
import { andThen, tryValidate, storedRowOf } from './validation.ts'
import type { Difference } from './differences.ts'
import { differences, leftAloneIssue, unintendedChange } from './differences.ts'
import { lossIn } from './losses.ts'
import { UntouchedValues } from './untouched.ts'

/** One attempt of `update()` or `upsert()` on a stored row. */
interface RowUpdate {
  /** The call's position in the transaction's write order. Await user code through its `suspend()`. */
  readonly turn: WriteSlot
  readonly stored: Row
  readonly change: (row: Row) => unknown
  /** Throws if the new row has another key. */
  readonly assertKey: (row: Row) => void
}

/** A stored row with defaults, as the update function receives it. */
interface Completed {
  readonly before: Row
  /** Present if the schema would change stored values. */
  readonly untouched?: UntouchedValues
  /** Present if the schema has refused the stored row, which therefore got no defaults. */
  readonly refusal?: { readonly issues: readonly Issue[], readonly thrown?: unknown }
}

/**
 * Turns a caller's input into the stored row. Except for `update()`, methods return promises only with asynchronous
 * schemas.
 */
export class RowValidator {
  readonly #declared: Declaration
  readonly #stamps: readonly string[]
  readonly #values: FieldValues
  #converting: Schema | undefined

  constructor (declared: Declaration, values: FieldValues) {
    this.#declared = declared
    this.#stamps = declared.stamps ?? []
    this.#values = values
  }

  /** The declared schema, with the conversion of indexed times as its last step, so that all rules cover that too. */
  get #schema (): Schema | undefined {
    const { schema } = this.#declared
    this.#converting ??= schema && convertingTimes(schema, this.#values)
    return this.#converting
  }

  /** Returns the schema's output after a JSON round trip. */
  validateNew (given: unknown): Row | Promise<Row> {
    // A schema may change its input, and a caller may do so while an asynchronous schema runs.
    return this.#validate(given, this.#declared.schema && copyOf(given))
  }

  /** Calls the function of an update, and returns the row to store. */
  update (update: RowUpdate): Row | Promise<Row> {
    const schema = this.#schema
    if (schema !== undefined) return this.#updateBy(schema, update)
    const { turn, stored, change, assertKey } = update
    const draft = copyOf(stored)
    return andThen(turn.suspend(change(draft)), returned => {
      const row = this.#rowOf({ value: returned === undefined ? draft : returned })
      assertKey(row)
      return row
    })
  }

  async #updateBy (schema: Schema, { turn, stored, change, assertKey }: RowUpdate): Promise<Row> {
    const completed = this.#complete(schema, stored)
    const { before, untouched, refusal } = await turn.suspend(completed)
    const draft = copyOf(before)
    const returned = await turn.suspend(change(draft))
    const result = returned === undefined ? draft : returned
    const given = copyOf(result)
    // With untouched values, the output is checked later, after they are restored.
    const valid = this.#validate(result, given, untouched === undefined)
    const row = await turn.suspend(valid)
    if (untouched === undefined) assertKey(row)
    // If the stored row gets defaults now, its refusal was a passing failure, which has hidden them from the function.
    if (refusal !== undefined && !equalsJson(await turn.suspend(withDefaults(schema, stored, this.#stamps)), stored)) {
      throw 'thrown' in refusal ? refusal.thrown : invalidRow(refusal.issues)
    }

    const kept = this.#keepValues(schema, stored, given, row, untouched)
    // An asynchronous schema may read this table, so let other calls run.
    await (completed instanceof Promise || valid instanceof Promise ? turn.suspend(kept) : kept)
    if (untouched !== undefined) assertKey(row)
    const unintended = equalsJson(given, row) ? undefined : unintendedChange(before, given, row, this.#stamps)
    if (unintended !== undefined) throw invalidRow([leftAloneIssue(unintended)])
    return row
  }

  /**
   * Adds the schema's defaults to a row that a read returns. A default that differs between two runs of the schema
   * would never be stored, so it is left out.
   */
  addDefaults (row: Row): void | Promise<void> {
    const schema = this.#schema
    return schema && andThen(withDefaults(schema, row, this.#stamps), first => {
      if (equalsJson(first, row)) return
      return andThen(withDefaults(schema, row, this.#stamps), second => {
        for (const { path, to } of [...differences(row, first, this.#stamps)]) {
          if (!equalsJson(to, valueAt(second, path))) continue
          setField(valueAt(row, path.slice(0, -1)) as Row, path.at(-1) as string, to)
        }
      })
    })
  }

  /** Returns the error if the schema rejects or changes `row`, ignoring changes that it also makes to `accepted`. */
  faultOf (row: Row, accepted?: Row): Error | undefined | Promise<Error | undefined> {
    const schema = this.#schema
    return schema && andThen(this.#issuesOf(schema, row, accepted), issues =>
      issues.length > 0 ? invalidRow(issues) : undefined)
  }

  /**
   * Lists a stored row's violations. Ignores stripped fields, which may be a newer program's, and changes that the
   * schema also makes to `accepted`.
   */
  #issuesOf (schema: Schema, row: Row, accepted?: Row): readonly Issue[] | Promise<readonly Issue[]> {
    return andThen(tryValidate(schema, copyOf(row)), output => {
      const result = storedFormOf(output, row)
      if (result.issues !== undefined) return result.issues
      const changes = [...differences(row, result.value, this.#stamps)].filter(each => !isStripped(each, output))
      const issuesOf = (change: Difference | undefined): Issue[] =>
        change === undefined ? [] : [{ message: 'The schema does not leave this value as it is', path: change.path }]
      if (accepted === undefined || changes.length === 0) return issuesOf(changes[0])
      return andThen(revalidate(schema, accepted), before => {
        const known = before.issues === undefined ? [...differences(accepted, before.value, this.#stamps)] : []
        const texts = new Set(known.map(change => JSON.stringify(change)))
        return issuesOf(changes.find(change => !texts.has(JSON.stringify(change))))
      })
    })
  }

  #complete (schema: Schema, stored: Row): Completed | Promise<Completed> {
    return andThen(tryValidate(schema, copyOf(stored)), (output): Completed => {
      const result = storedFormOf(output, stored)
      const before = completedBy(result, stored, this.#stamps)
      if (result.issues !== undefined) return { before, refusal: { ...output, issues: result.issues } }
      const changes = [...differences(stored, result.value, this.#stamps)]
        .filter(difference => difference.from !== undefined && !isStripped(difference, output))
      if (changes.length === 0) return { before }
      return { before, untouched: new UntouchedValues(before, result.value, this.#stamps, changes) }
    })
  }

  /** Restores unknown fields and untouched values in `row`, and revalidates the rest. */
  async #keepValues (
    schema: Schema, stored: Row, given: unknown, row: Row, untouched: UntouchedValues | undefined
  ): Promise<void> {
    const validate = (candidate: Row): ReturnType<typeof tryValidate> => tryValidate(schema, candidate)
    const pairs = new ElementPairs(validate, given, this.#stamps)
    const { kept, ignored, unpaired } = await keepUnknownFields(validate, pairs, stored, given, row)
    if (ignored.length > 0) throw invalidRow(ignored.map(ignoredIssue))
    await untouched?.restore(given, row, pairs)
    const isLost = (path: ValuePath): boolean =>
      [...differences(valueAt(given, path), valueAt(row, path), this.#stamps, path)]
        .some(({ from }) => from !== undefined)
    if (unpaired.some(isLost)) throw invalidRow(unpaired.filter(isLost).map(unpairedIssue))
    if (untouched === undefined) {
      // A field stripped from the old row may affect the validation of the new one.
      const issues = kept.length === 0 ? [] : await this.#issuesOf(schema, row)
      if (issues.length > 0) throw invalidRow([keptFieldsIssue(kept, issues)])
      return
    }
    const output = await validate(copyOf(row))
    const second = storedFormOf(output, row)
    if (second.issues !== undefined) throw invalidRow([refusedOutputIssue(second.issues)])
    await untouched.restore(row, second.value, new ElementPairs(validate, row, this.#stamps))
    const changed = [...differences(row, second.value, this.#stamps)].find(each => !isStripped(each, output))
    if (changed !== undefined) throw invalidRow([changedOutputIssue(changed)])
  }

  /** The schema may change `given`, so `original` holds a copy. */
  #validate (given: unknown, original: unknown, checksOutput = true): Row | Promise<Row> {
    const schema = this.#schema
    if (schema === undefined) return this.#rowOf({ value: given })
    this.#values.assertInput(given)
    return andThen(schema['~standard'].validate(given), first => {
      const row = this.#rowOf(first)
      if (!checksOutput || equalsJson(original, row)) return row
      return andThen(revalidate(schema, row), second => {
        if (second.issues !== undefined) throw invalidRow([refusedOutputIssue(second.issues)])
        const [changed] = differences(row, second.value, this.#stamps)
        if (changed !== undefined) throw invalidRow([changedOutputIssue(changed)])
        return row
      })
    })
  }

  #rowOf (result: Validation<unknown>): Row {
    const row = storedRowOf(result, this.#declared)
    const { value } = result as { value: unknown }
    const loss = lossIn(value)
    if (loss !== undefined) throw invalidRow([loss])
    this.#values.assertOutput(value)
    return this.#values.inRow(row)
  }
}

function convertingTimes (schema: Schema, values: FieldValues): Schema {
  if (values.times.length === 0) return schema
  const convert = (result: Validation<unknown>): Validation<unknown> =>
    result.issues === undefined ? { value: values.inOutput(result.value) } : result
  return { '~standard': { validate: value => andThen(schema['~standard'].validate(value), convert) } }
}

/** The schema's `output` for `row`, after JSON. Its value is `row` itself if the two are equal. */
function storedFormOf (output: Validation<unknown>, row: Row): Validation<Row> {
  if (output.issues !== undefined) return output
  try {
    return { value: equalsJson(output.value, row) ? row : asStored(output.value) }
  } catch (error) {
    return { issues: [{ message: (error as Error).message }] }
  }
}

function revalidate (schema: Schema, row: Row): Validation<Row> | Promise<Validation<Row>> {
  return andThen(tryValidate(schema, copyOf(row)), output => storedFormOf(output, row))
}

/** `row` itself, or a copy with the fields that the schema adds to it. A refusal counts only if it repeats. */
export function withDefaults (schema: Schema, row: Row, stamps: readonly string[]): Row | Promise<Row> {
  const confirmed = andThen(revalidate(schema, row), first =>
    first.issues === undefined ? first : revalidate(schema, row))
  return andThen(confirmed, result => completedBy(result, row, stamps))
}

function completedBy (result: Validation<Row>, row: Row, stamps: readonly string[]): Row {
  if (result.issues !== undefined || result.value === row) return row
  const completed = copyOf(row)
  addMissingFields(completed, result.value, stamps)
  return completed
}

/** Whether the schema stripped the field as unknown. A field that it sets to `undefined` is known to it. */
function isStripped ({ path, to }: Difference, output: Validation<unknown>): boolean {
  const outer = valueAt((output as { value: unknown }).value, path.slice(0, -1))
  return to === undefined && !Object.hasOwn(outer ?? {}, path.at(-1) as string)
}

function refusedOutputIssue (issues: readonly Issue[]): Issue {
  const message = `The schema refuses its own output, as JSON stores it (${describeIssues(issues)}). ` +
    'Let it accept that form, or convert the value before the table gets it. For a Date, zod needs ' +
    'z.union([z.date(), z.iso.datetime({ offset: true })]).pipe(z.coerce.date())'
  return { message, path: issues[0]?.path }
}

function changedOutputIssue ({ path, from }: Difference): Issue {
  const message = from === undefined
    ? 'The schema adds this field only to its own output, as when the default of an object around it is not ' +
      "validated. Write that default out in full, or use zod's .prefault({}) in place of .default({})"
    : 'The schema changes its own output. Convert or hash the value before the table gets it, ' +
      `or add '${fieldNameOf(path)}' to 'stamps' if the schema is meant to set it at each write`
  return { message, path }
}

function keptFieldsIssue (names: readonly string[], issues: readonly Issue[]): Issue {
  const fields = [...new Set(names)].slice(0, 5).map(name => quoted(name)).join(', ')
  const message = 'An update keeps the fields that the schema strips from the stored row, and with them the new row ' +
    `is wrong (${describeIssues(issues)}). Set ${fields} to undefined in the function`
  return { message, path: issues[0]?.path }
}
