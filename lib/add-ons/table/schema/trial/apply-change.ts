import type { WriteSlot } from '../../../handle/call-order.ts'
import { copyOf, equalsJson, isPlain } from '../../json.ts'
import type { Row } from '../../keys.ts'

/** What V8, JavaScriptCore and SpiderMonkey say when code reads or iterates a missing field. */
const MISSING_FIELD = /\bundefined\b|is not iterable/

interface DefaultsSource {
  addDefaults (row: Row): void | Promise<void>
  warnOfMissingDefaults (): void
}

/**
 * Calls the update function on a copy of the stored row, and returns the new row. `withDefaults` says when the copy
 * gets defaults: some functions test for missing fields, while others rely on defaults.
 */
export async function applyChange (
  validator: DefaultsSource, turn: WriteSlot, stored: Row, change: (row: Row) => unknown,
  withDefaults: 'always' | 'on failure' | 'never'
): Promise<unknown> {
  const run = async (draft: Row): Promise<unknown> => {
    const returned = await turn.suspend(change(draft))
    return returned === undefined ? draft : returned
  }
  const complete = async (): Promise<Row> => {
    const draft = copyOf(stored)
    await turn.suspend(validator.addDefaults(draft))
    return draft
  }
  if (withDefaults === 'always') return await run(await complete())

  const tracesIn = (result: Promise<unknown>): Promise<number> => result.then(
    given => countTracesOfUndefined(given, stored),
    error => error instanceof TypeError && MISSING_FIELD.test(error.message) ? Infinity : 0)
  const first = run(copyOf(stored))
  const traces = await tracesIn(first)
  if (traces === 0) return await first
  const completed = await complete()
  if (equalsJson(completed, stored)) return await first
  if (withDefaults === 'never') {
    validator.warnOfMissingDefaults()
    return await first
  }
  // The text "undefined" may be intentional, so use the second result only if defaults reduce the count.
  const second = run(completed)
  return await (await tracesIn(second) < traces ? second : first)
}

/** Counts the symptoms of using a missing field: each `NaN`, and each "undefined" in a changed string. */
function countTracesOfUndefined (given: unknown, stored: unknown, seen = new Set<unknown>()): number {
  if (typeof given === 'string') return given === stored ? 0 : given.split('undefined').length - 1
  if ((!Array.isArray(given) && !isPlain(given)) || seen.has(given)) return Number.isNaN(given) ? 1 : 0
  seen.add(given)
  return Object.entries(given)
    .reduce((sum, [name, value]) => sum + countTracesOfUndefined(value, (stored as Row)?.[name], seen), 0)
}
