/**
 * A program whose schema lacks a default stores rows without that field, which an index then misses. Such a write
 * leaves a mark, so that the next `ready()` searches the rows (`new-defaults.ts`). See `spec/tables.md`.
 */
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { toBase64Url } from './base64-url.ts'
import { descriptionsOf } from './field-values.ts'
import type { Index, IndexShape, Row } from './keys.ts'
import { fieldsReadBy, lacks } from './row-entries.ts'
import type { Description } from './schema/description.ts'
import { schemasAt } from './schema/description.ts'
import type { Address, TableStorage } from './storage.ts'

const TOKEN_BYTES = 9

export interface IndexedField {
  readonly index: Index
  readonly field: string
}

export function markAt ({ index, field }: IndexedField): Address {
  return ['meta', `lacks/${index.id}/${field}`]
}

/** The fields whose absence can hide a row from its index: those without a value in `missing`. */
export function exposedFields (indexes: readonly Index[]): IndexedField[] {
  const isExposed = ({ missing = {} }: IndexShape, field: string): boolean => !Object.hasOwn(missing, field)
  return indexes.flatMap(index =>
    fieldsReadBy(index).filter(field => isExposed(index, field)).map(field => ({ index, field })))
}

/** How many schemas of a description require the field, or an object around it. */
export function countRequired (description: Description | undefined, field: string): number {
  const path = field.split('.')
  return path.flatMap((name, depth) =>
    schemasAt(description ?? {}, path.slice(0, depth)).filter(({ required }) => required?.includes(name))).length
}

/** The highest `countRequired()` that a program has recorded for the field. */
export function recordedCount ({ index: { required = {} }, field }: IndexedField): number {
  return Object.hasOwn(required, field) ? required[field] as number : 0
}

/** Writes the marks of one table object. */
export class DefaultMarks {
  readonly #storage: TableStorage
  /** For each list of stored indexes, the fields whose defaults this program may not know. */
  readonly #watched = new WeakMap<readonly Index[], IndexedField[]>()

  constructor (storage: TableStorage) {
    this.#storage = storage
  }

  /** Each mark gets a new value, which shows a search that a write has come in between. No mark is read. */
  write (
    tx: Transaction, indexes: readonly Index[], writes: ReadonlyArray<{ readonly row: Row | undefined }>
  ): Array<Promise<void>> {
    const storage = this.#storage
    const watched = this.#watched.get(indexes) ?? this.#watch(indexes)
    return watched
      .filter(({ index, field }) => writes.some(({ row }) => row !== undefined && lacks(index, row, field)))
      .map(lacking => storage.put(tx, markAt(lacking), toBase64Url(storage.handle.env.randomBytes(TOKEN_BYTES))))
  }

  #watch (indexes: readonly Index[]): IndexedField[] {
    const { declared } = this.#storage
    const isUndeclared = (index: Index): boolean => !declared.indexes.some(({ name }) => name === index.name)
    const isStricterElsewhere = (exposed: IndexedField): boolean => recordedCount(exposed) > 0 &&
      recordedCount(exposed) > countRequired(descriptionsOf(declared, [exposed.field]).description, exposed.field)
    const watched = exposedFields(indexes)
      .filter(exposed => isUndeclared(exposed.index) || isStricterElsewhere(exposed))
    this.#watched.set(indexes, watched)
    return watched
  }
}
