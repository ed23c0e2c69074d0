/** Resolves the references within one document of JSON Schema. Nothing is ever fetched. */
import type { Row } from '../keys.ts'
import { isObject } from '../keys.ts'

/** The base URI of a document without `$id`. */
const DEFAULT_BASE = 'schema:/'
const DATA_KEYWORDS = ['const', 'enum', 'default', 'examples']
/** The keywords whose keys are names, and not keywords. */
const MAP_KEYWORDS = ['properties', '$defs', 'definitions']

/** Maps each schema with a `$ref` to its target, if the document contains that. */
export function targetsIn (root: object): Map<object, Row> {
  const bases = new Map<Row, string>()
  /** The schemas with an `$id` or an anchor, by URI. */
  const named = new Map<string, object>([[`${DEFAULT_BASE}#`, root]])
  function visit (part: unknown, base: string): void {
    if (Array.isArray(part)) for (const each of part) visit(each, base)
    if (!isObject(part) || bases.has(part)) return
    if (typeof part.$id === 'string') {
      const uri = resolved(part.$id, base)
      named.set(uri.join('#'), part)
      base = uri[0]
    }
    bases.set(part, base)
    for (const [keyword, value] of Object.entries(part)) {
      if (keyword === '$anchor' || keyword === '$dynamicAnchor') named.set(`${base}#${String(value)}`, part)
      if (DATA_KEYWORDS.includes(keyword)) continue
      visit(MAP_KEYWORDS.includes(keyword) && isObject(value) ? Object.values(value) : value, base)
    }
  }
  visit(root, DEFAULT_BASE)

  const targets = new Map<object, Row>()
  for (const [part, base] of bases) {
    if (typeof part.$ref !== 'string') continue
    const [uri, fragment] = resolved(part.$ref, base)
    const document = named.get(`${uri}#`)
    // A reference is a URI, but zod does not escape it. Some generators point from the root, even below an `$id`.
    const target = named.get(`${uri}#${fragment}`) ?? partAt(document, `#${fragment}`) ??
      partAt(document, `#${decoded(fragment)}`) ?? partAt(root, part.$ref)
    if (target === true || isObject(target)) targets.set(part, target === true ? {} : target)
    // A target can lie where no schema was expected. This loop then also reaches its references.
    visit(target, uri)
  }
  return targets
}

/** Follows a JSON Pointer such as `#/$defs/Address`. */
function partAt (document: unknown, pointer: string): unknown {
  if (!pointer.startsWith('#/')) return undefined
  return pointer.split('/').slice(1).reduce((part: unknown, step) =>
    (part as Row | undefined)?.[step.replaceAll('~1', '/').replaceAll('~0', '~')], document)
}

/** Combines a `$ref`'s target with the keywords beside the `$ref`. Of two plain values, the latter's applies. */
export function merged (target: Row, siblings: Row): Row {
  const all = { ...target, ...siblings }
  for (const [keyword, own] of Object.entries(siblings)) {
    const base = target[keyword]
    if (Array.isArray(base) && Array.isArray(own) && (keyword === 'required' || keyword === 'allOf')) {
      all[keyword] = [...base, ...own]
    } else if (isObject(base) && isObject(own) && keyword === 'properties') {
      const fields = Object.entries(own).map(([name, field]) =>
        [name, Object.hasOwn(base, name) ? { allOf: [base[name], field] } : field])
      all[keyword] = { ...base, ...Object.fromEntries(fields) }
    } else if (isObject(base) && keyword === 'items') {
      all[keyword] = { allOf: [base, own] }
    }
  }
  return all
}

function resolved (reference: string, base: string): [uri: string, fragment: string] {
  const [path = '', ...rest] = reference.split('#')
  const fragment = rest.join('#')
  try {
    return [path === '' ? base : new URL(path, base).href, fragment]
  } catch {
    // A base such as a URN has no relative references.
    return [path, fragment]
  }
}

function decoded (fragment: string): string {
  try {
    return decodeURIComponent(fragment)
  } catch {
    // The percent sign is not an escape.
    return fragment
  }
}
