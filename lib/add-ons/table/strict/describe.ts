/** Makes the description of a strict table from its declaration, and stores it. */
import { codes } from '../../../base/errors.ts'
import type { Declaration } from '../definitions.ts'
import { DESCRIPTION_LENGTH_MAX, subsetOf } from '../description.ts'
import { TableError } from '../errors.ts'
import type { Row } from '../keys.ts'
import { isObject } from '../keys.ts'
import type { TableStorage } from '../storage.ts'
import { DESCRIPTION } from '../storage.ts'
import { jsonSchemaOf } from './libraries.ts'

/** The text to store; undefined if nothing is known about the rows. */
export function describeRows ({ schema, strict }: Declaration, table: string): string | undefined {
  const given = strict?.jsonSchema
  const root = given ?? (schema && jsonSchemaOf(schema, table))
  if (root === undefined) return undefined
  const tooLarge = (): TableError => new TableError(codes.tooLarge, `The description of the table ${table} exceeds ` +
    `${DESCRIPTION_LENGTH_MAX} characters: pass a shorter one as 'jsonSchema'`)

  /** For each depth, the references that lead to the schema which is being read there. */
  const references: string[][] = []
  let count = 0
  const description = subsetOf(root, (schema, depth) => {
    // References can multiply the size, and each schema takes at least two characters.
    if (2 * ++count > DESCRIPTION_LENGTH_MAX) throw tooLarge()
    const followed = references[depth] = [...references[depth - 1] ?? ['#']]
    while (isObject(schema) && typeof schema.$ref === 'string') {
      const { $ref, ...siblings } = schema
      const target = followed.includes($ref) ? undefined : targetOf(root, $ref)
      followed.push($ref)
      schema = { ...target, ...siblings }
    }
    return given === undefined && isObject(schema) ? withoutUnknownRequired(schema) : schema
  })
  const text = JSON.stringify(description)
  if (text.length > DESCRIPTION_LENGTH_MAX) throw tooLarge()
  return text === '{}' ? undefined : text
}

/** Follows a JSON Pointer such as `#/$defs/Address`. Nothing is ever fetched. */
function targetOf (root: object, reference: string): Row | undefined {
  if (!reference.startsWith('#/')) return undefined
  let target: unknown = root
  for (const step of reference.split('/').slice(1)) {
    target = (target as Row | undefined)?.[step.replaceAll('~1', '/').replaceAll('~0', '~')]
  }
  return isObject(target) ? target : undefined
}

/** A library lists the result of each transform as required, although it may be absent, or be set by the schema. */
function withoutUnknownRequired (schema: Row): Row {
  const { properties, required } = schema
  if (!isObject(properties) || !Array.isArray(required)) return schema
  const isUnknown = (field: unknown): boolean =>
    isObject(field) && ['type', 'enum', 'const', 'anyOf', 'oneOf', 'allOf', '$ref'].every(name => !(name in field))
  return { ...schema, required: required.filter(name => !isUnknown(properties[name])) }
}

/** Replaces the stored description, so that the last program to start wins. A client that may only read leaves it. */
export async function storeDescription (
  storage: TableStorage, text: string | undefined, signal: AbortSignal | undefined
): Promise<void> {
  await storage.transaction(async tx => {
    const [stored] = await storage.read(tx, [DESCRIPTION])
    if (stored !== text) await (text === undefined ? storage.del(tx, DESCRIPTION) : storage.put(tx, DESCRIPTION, text))
  }, { signal }).catch((error: { code?: unknown }) => {
    if (error.code !== codes.unauthorized) throw error
  })
}
