/** Refuses an update if the schema, while migrating an old row, overwrote a value set by the update function. */
import { quoted } from '../../../base/quoted.ts'
import { invalidRow } from '../errors.ts'
import { asStored, copyOf, equalsJson, valueAt } from '../json.ts'
import type { Row } from '../keys.ts'
import type { PathPair, Validate } from './element-pairs.ts'

/** A value that the update function set, and the schema reverted. */
export interface Suspect {
  readonly place: PathPair
  /** The stored field that may have triggered the replacement. */
  readonly cause: string
}

export async function assertNotReplaced (validate: Validate, given: unknown, suspects: Suspect[]): Promise<void> {
  const replaced = suspects.length === 0 ? undefined : await firstReplaced(validate, given, suspects)
  if (replaced === undefined) return
  const message = 'The schema has replaced the value that the function has set by an old one, perhaps because of the ' +
    `stored field ${quoted(replaced.cause)}. Rewrite the row with put() first, or add that field to 'stamps' if it ` +
    'is one'
  throw invalidRow([{ message, path: replaced.place.input }])
}

/**
 * Returns the first suspect that was really overwritten. It sets the suspect values in the schema's own output, which
 * needs no migration, and validates again. If a result is the same, the schema only converted the value, as from empty
 * text to `null`.
 */
async function firstReplaced (validate: Validate, given: unknown, suspects: Suspect[]): Promise<Suspect | undefined> {
  const first = await validate(copyOf(given) as Row)
  if (first.issues !== undefined) return suspects[0]
  const made = asStored(first.value)
  const probe = copyOf(made)
  for (const { place: { input, output } } of suspects) {
    const outer: object = Object(valueAt(probe, output.slice(0, -1)))
    Reflect.set(outer, String(output.at(-1)), copyOf(valueAt(given, input)))
  }
  const second = await validate(probe)
  if (second.issues !== undefined) return suspects[0]
  const remade = asStored(second.value)
  return suspects.find(({ place }) => !equalsJson(valueAt(remade, place.output), valueAt(made, place.output)))
}
