import type { Turn } from '../handle/call-order.ts'
import { copyOf, equalsJson } from './json.ts'
import type { Row } from './keys.ts'
import { countTracesOfUndefined } from './row-shape.ts'
import type { RowValidator } from './validation.ts'

/** What V8, JavaScriptCore and SpiderMonkey say when code reads or iterates a missing field. */
const MISSING_FIELD = /\bundefined\b|is not iterable/

/**
 * Calls the function of an update with a copy of the stored row, and resolves with its new row. Some functions test
 * whether a field is missing, and others rely on its default, so `withDefaults` tells when the copy gets those.
 */
export async function applyChange (
  validator: RowValidator, turn: Turn, stored: Row, change: (row: Row) => unknown,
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
  // A user may have typed the word "undefined". The defaults were the cause only if they remove a trace.
  const second = run(completed)
  return await (await tracesIn(second) < traces ? second : first)
}
