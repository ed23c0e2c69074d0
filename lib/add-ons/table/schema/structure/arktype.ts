/** Reads the structure of a schema of arktype. */
import type { Row } from '../../keys.ts'
import { jsonSchemaOf } from '../libraries.ts'
import type { Part } from './parts.ts'
import { array, LAZY_DEPTH_MAX, sequence, transform, union, UNKNOWN, withDefault } from './parts.ts'

export function readArktype (node: any, lazyDepth = 0): Part {
  return union(node.branches.map((branch: unknown) => readBranch(branch, lazyDepth)))
}

function readBranch (branch: any, lazyDepth: number): Part {
  const read = (inner: unknown): Part => readArktype(inner, lazyDepth)
  if (branch.kind === 'alias') {
    return lazyDepth < LAZY_DEPTH_MAX ? readArktype(branch.resolution, lazyDepth + 1) : UNKNOWN
  }
  const { structure } = branch.inner
  if (structure?.sequence !== undefined) return array([read(structure.sequence.element)])
  if (structure !== undefined) {
    return { kind: 'object', field: name => readField(structure, name), schemas: defaultSchemasOf(structure) }
  }
  const keywords = (jsonSchemaOf(branch) ?? {}) as Row
  if (branch.kind !== 'morph') return { kind: 'type', keywords, accepts: text => branch.allows(text) }
  if (hasStructure(branch)) return sequence(stepsOf(branch).map(step => isNode(step) ? read(step) : transform(step)))
  const convert = (value: unknown): unknown => branch['~standard'].validate(value).value
  return sequence([transform(convert), { kind: 'type', keywords, accepts: () => true }])
}

function readField ({ props, index = [] }: any, name: string): Part {
  const named = props.find(({ key }: Row) => key === name)
  if (named !== undefined) return 'default' in named ? withDefault(readArktype(named.value)) : readArktype(named.value)
  return union(index.filter(({ signature }: any) => signature.allows(name)).map(({ value }: Row) => readArktype(value)))
}

/** arktype keeps a default in the object. Each of these schemas gives one, as the field's own schema converts it. */
function defaultSchemasOf ({ props }: any): Row {
  const defaulted = props.filter((prop: Row) => 'default' in prop)
  return Object.fromEntries(defaulted.map(({ key, value, default: given }: any) => {
    const validate = (): unknown => value['~standard'].validate(typeof given === 'function' ? given() : given)
    return [key, { '~standard': { validate } }]
  }))
}

/** The schemas and functions through which a morph passes its value. */
function stepsOf ({ inner }: any): any[] {
  return inner.in === undefined ? inner.morphs : [inner.in, ...inner.morphs]
}

function isNode (step: any): boolean {
  return step.branches !== undefined
}

function hasStructure (node: any): boolean {
  return node.branches.some((branch: any) =>
    branch.kind === 'morph' ? stepsOf(branch).filter(isNode).some(hasStructure) : branch.inner.structure !== undefined)
}
