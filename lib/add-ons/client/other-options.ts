/** Decides what happens to the options of `connect()` that it does not declare. */
import { hintFor } from '../../base/options.ts'

const forEncryption = "the connection would not be encrypted. Use the option 'tls', like { ca }"
const forConfinement =
  "the client would reach all keys. Use db.sublevel(), or a secret that serve() confines with its option 'sublevel'"

/** Options that a caller would rely on for protection, in lower case, and what would happen without them. */
const protective = new Map([
  ...['tls', 'ssl', 'secure', 'ca', 'cert', 'pfx', 'securecontext', 'rejectunauthorized', 'checkserveridentity']
    .map(name => [name, forEncryption] as const),
  ...['sublevel', 'prefix', 'keyprefix', 'namespace'].map(name => [name, forConfinement] as const),
  ['readonly', "the client could write. Say 'readOnly'"],
  ['cluster', 'the client would use any cluster that knows its secret. Give each cluster its own secrets']
])

/** A misspelling of these is an error. That of a newer option is not: programs may have given that name to hooks. */
const strict = ['peers', 'secret', 'transport', 'timeoutMs', 'failureTimeoutMs', 'keyEncoding', 'valueEncoding']

export interface SortedOptions {
  readonly declared: object
  /** abstract-level hands these to its `postopen` hooks. */
  readonly forHooks: object
  /** One for each option that only hooks see. */
  readonly warnings: readonly string[]
}

/** Throws a TypeError for an unknown option that would protect the caller, or that is a misspelling. */
export function sortOptions (options: object, known: readonly string[]): SortedOptions {
  const given = Object.entries(options)
  const others = given.filter(([name]) => !known.includes(name))
  const warnings: string[] = []
  for (const [name, value] of others) {
    const typo = hintFor(name, strict)
    if (typo !== '') throw new TypeError(`There is no option '${name}'${typo}`)
    const danger = protective.get(name.toLowerCase().replaceAll(/[-_]/g, ''))
    // As in `tls: isProduction`.
    const isOff = value == null || (danger !== undefined && (value === false || value === ''))
    if (isOff) continue
    if (danger !== undefined) throw new TypeError(`connect() has no option '${name}': ${danger}`)
    warnings.push(`The option '${name}' of connect() has no effect${hintFor(name, known)}`)
  }
  const declared = Object.fromEntries(given.filter(([name]) => known.includes(name)))
  return { declared, forHooks: Object.fromEntries(others), warnings }
}
