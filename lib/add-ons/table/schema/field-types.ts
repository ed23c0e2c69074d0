/** Derives from a table's description which types a key field or an indexed field can have. */
import type { Description } from './description.ts'

const ANY = ['string', 'number', 'boolean']

/**
 * The results of `typeof` for the values in a field, or in its elements, other than null. As in TypeScript, an
 * alternative that does not name the field adds none. A field that nothing describes can have any type.
 */
export function typesOfField (description: Description, field: string): string[] {
  const found = typesAt(description, field.split('.'))
  const types = ANY.filter(type => found.includes(type))
  return types.length === 0 ? ANY : types
}

function typesAt (schema: Description, path: readonly string[]): string[] {
  const { anyOf = [], allOf = [] } = schema
  const parts = [...anyOf, ...allOf]
  const declared = [schema.type ?? schema.enum?.map(value => value === null ? 'null' : typeof value) ?? []].flat()
  if (declared.length === 0 && parts.length === 0) return ANY
  return [
    ...parts.flatMap(part => typesAt(part, path)),
    ...declared.flatMap(type => typesWithin(schema, type, path))
  ]
}

/** Like `typesAt()`, for the values of one `type` that the schema allows. */
function typesWithin (schema: Description, type: string, path: readonly string[]): string[] {
  const { prefixItems, items, properties, additionalProperties } = schema
  if (type === 'array') {
    const elements = prefixItems === undefined ? [items ?? {}] : [...prefixItems, ...items ? [items] : []]
    return elements.flatMap(element => typesAt(element, path))
  }
  const [name, ...rest] = path
  if (name === undefined) return [type === 'integer' ? 'number' : type]
  if (type !== 'object') return []
  const inner = properties !== undefined && Object.hasOwn(properties, name) ? properties[name] : additionalProperties
  if (inner !== undefined) return typesAt(inner, rest)
  return properties === undefined ? ANY : []
}
