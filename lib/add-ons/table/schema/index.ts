/**
 * This folder has all code that runs or describes a table's schema. `strict/` validates the rows of strict tables, and
 * `trial/` those of all others.
 *
 * Standard Schema does not say which fields a schema knows, or which input an output comes from. An update infers both
 * from further runs of the schema, and can be wrong. **That guessing is frozen: a new case gets a sentence in
 * docs/reference/tables.md#what-an-update-stores, and no heuristic.** A program that needs certainty can have it, as
 * docs/tables.md#store-exactly-what-you-write shows.
 */
import type { Declaration } from '../definitions.ts'
import { StrictValidator } from './strict/validator.ts'
import { TrialValidator } from './trial/validator.ts'
import type { RowValidator } from './validation.ts'

export function validatorOf (declared: Declaration, table: string): RowValidator {
  return declared.strict === undefined
    ? new TrialValidator(declared, table)
    : new StrictValidator(declared, table, declared.strict.stamps)
}
