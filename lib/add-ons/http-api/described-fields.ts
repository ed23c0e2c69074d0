/** Derives a field's type from all alternatives of a table's JSON Schema. */
import type { DescribedType, Description } from '../table/schema/description.ts'
import { PRIMARY } from '../table/definitions.ts'
import type { StoredTable } from '../table/stored-table.ts'
import type { Term } from '../table/types.ts'
import type { DescribedField } from './protocol.ts'
import { StepBudget } from './step-budget.ts'
import { typeOf } from './typed-values.ts'

export type FieldType = Pick<DescribedField, 'types' | 'format' | 'choices'>

/** The schemas, and all that they combine with `anyOf` and `allOf`. */
export function flatten (schemas: readonly Description[], into: Description[] = []): Description[] {
  for (const schema of schemas) {
    into.push(schema)
    flatten(schema.allOf ?? [], flatten(schema.anyOf ?? [], into))
  }
  return into
}

export function propertyOf ({ properties }: Description, name: string): Description | undefined {
  return properties !== undefined && Object.hasOwn(properties, name) ? properties[name] : undefined
}

export function elementOf ({ prefixItems, items }: Description, position: number): Description | undefined {
  return prefixItems?.[position] ?? items
}

/** The schemas of a field or an element of what `schemas` describe. */
export function childSchemas (schemas: readonly Description[], name: string, budget: StepBudget): Description[] {
  const all = flatten(schemas)
  budget.spend(all.length)
  const isPosition = /^\d+$/.test(name)
  return all.flatMap(schema => propertyOf(schema, name) ?? schema.additionalProperties ??
    (isPosition ? elementOf(schema, Number(name)) : undefined) ?? [])
}

export function fieldTypeAt ({ description }: StoredTable, path: readonly string[], budget: StepBudget): FieldType {
  if (description === undefined) return {}
  const schemas = path.reduce((parents, name) => childSchemas(parents, name, budget), [description])
  budget.spend(flatten(schemas).reduce((sum, schema) => sum + 1 + (schema.enum?.length ?? 0), 0))
  return fieldTypeOf(schemas)
}

export function indexedField (
  table: StoredTable, name: string, position: number, budget = new StepBudget()
): FieldType & { path: string | undefined } {
  const index = table.indexes.find(index => index.name === name)
  const path = (name === PRIMARY ? table.key : index?.fields)?.[position]
  if (path === undefined) return { path }
  const names = path.split('.')
  const each = index?.each
  if (each !== undefined && `${path}.`.startsWith(`${each}.`)) names.splice(each.split('.').length, 0, '0')
  return { path, ...fieldTypeAt(table, names, budget) }
}

export function topLevelFields (description: Description): DescribedField[] {
  const schemasByName = new Map<string, Description[]>()
  for (const [name, schema] of flatten([description]).flatMap(({ properties = {} }) => Object.entries(properties))) {
    if (!schemasByName.has(name)) schemasByName.set(name, [])
    schemasByName.get(name)?.push(schema)
  }
  const required = requiredBy(description)
  return [...schemasByName].map(([name, schemas]) =>
    ({ name, ...fieldTypeOf(schemas), required: required.has(name), readOnly: isReadOnly(schemas) }))
}

export function isReadOnly (schemas: readonly Description[]): boolean {
  return flatten(schemas).some(({ readOnly }) => readOnly)
}

/** Merges the types of alternative `schemas`. */
export function fieldTypeOf (schemas: readonly Description[]): FieldType {
  const all = flatten(schemas)
  const holdsForAll = (test: (schema: Description) => boolean): boolean =>
    schemas.length > 0 && schemas.every(schema => holds(schema, test))
  if (!holdsForAll(schema => typesOf(schema).length > 0)) return {}
  const strings = all.filter(schema => typesOf(schema).includes('string'))
  const [format, ...others] = new Set(strings.map(({ format }) => format))
  const choicesOf = (schema: Description): Term[] => schema.enum ?? (schema.type === 'null' ? [null] : [])
  return {
    types: [...new Set(all.flatMap(typesOf))],
    format: others.length === 0 ? format : undefined,
    choices: holdsForAll(schema => choicesOf(schema).length > 0) ? [...new Set(all.flatMap(choicesOf))] : undefined
  }
}

/** Whether the field may have a value of this type of JavaScript. */
export function allows ({ types }: FieldType, type: string): boolean {
  return types === undefined || types.includes(type) || (type === 'number' && types.includes('integer'))
}

function typesOf ({ type, enum: choices = [] }: Description): DescribedType[] {
  return type === undefined ? choices.map(typeOf) as DescribedType[] : [type].flat()
}

/** Whether `test` is true for the schema itself, for all of its `anyOf` branches, or for one of its `allOf` parts. */
function holds (schema: Description, test: (schema: Description) => boolean): boolean {
  return test(schema) || schema.anyOf?.every(each => holds(each, test)) === true ||
    schema.allOf?.some(each => holds(each, test)) === true
}

function requiredBy ({ required = [], allOf = [], anyOf = [] }: Description): Set<string> {
  const [first = [], ...others] = anyOf.map(requiredBy)
  const byAll = [...first].filter(name => others.every(names => names.has(name)))
  return new Set([...required, ...allOf.flatMap(schema => [...requiredBy(schema)]), ...byAll])
}
