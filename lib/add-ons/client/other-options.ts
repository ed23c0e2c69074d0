/** Decides what happens to the options of `connect()` that it does not declare. */
import { hintFor } from '../../base/options.ts'

const forEncryption = "it does not protect the connection. Use the option 'tls', like { ca }"
const forConfinement =
  "the client is not confined by it. Use db.sublevel(), or a secret that serve() confines with its option 'sublevel'"

/** Options that a caller would rely on for protection, in lower case, and what to use instead. */
const protective = new Map([
  ...['tls', 'ssl', 'secure', 'ca', 'cert', 'pfx', 'securecontext', 'rejectunauthorized', 'checkserveridentity']
    .map(name => [name, forEncryption] as const),
  ...['sublevel', 'prefix', 'keyprefix', 'namespace'].map(name => [name, forConfinement] as const),
  ['readonly', "the client can write. Say 'readOnly'"],
  ['cluster', 'the client uses any cluster that knows its secret. Give each cluster its own secrets']
])

/**
 * Misspelling these options is an error. Newer options are exempt, because programs may already pass similar names to
 * hooks.
 */
const strict = ['peers', 'secret', 'transport', 'timeoutMs', 'failureTimeoutMs', 'keyEncoding', 'valueEncoding']

export interface SortedOptions {
  readonly declared: object
  /** The undeclared options, which abstract-level hands to its `postopen` hooks. */
  readonly forHooks: object
  readonly warnings: readonly string[]
}

/**
 * Throws a TypeError for a misspelt `strict` option, or one that asks for encryption which nothing would provide. Other
 * `protective` options get a warning, because programs share such names with their hooks, but throw beside a URL or
 * built-in TLS, which never accepted them.
 */
export function sortOptions (
  options: { tls?: unknown, transport?: unknown }, known: readonly string[], hasUrl: boolean
): SortedOptions {
  const hasTransport = options.transport != null
  const refusesProtective = hasUrl || (Boolean(options.tls) && !hasTransport)
  const given = Object.entries(options)
  const others = given.filter(([name]) => !known.includes(name))
  const warnings: string[] = []
  for (const [name, value] of others) {
    const typo = hintFor(name, strict)
    if (typo !== '') throw new TypeError(`There is no option '${name}'${typo}`)
    const danger = protective.get(name.toLowerCase().replaceAll(/[-_]/g, ''))
    // A disabled option, as in `ssl: isProduction`, is harmless.
    const isOff = value == null || (danger !== undefined && (value === false || value === ''))
    // A transport does its own encryption, and may read these options.
    if (isOff || (danger === forEncryption && hasTransport)) continue
    const isRefused = danger === forEncryption || (danger !== undefined && refusesProtective)
    if (isRefused) throw new TypeError(`connect() has no option '${name}': ${danger}`)
    const hint = danger === undefined ? hintFor(name, known) : `: ${danger}`
    warnings.push(`The option '${name}' of connect() has no effect${hint}`)
  }
  const declared = Object.fromEntries(given.filter(([name]) => known.includes(name)))
  return { declared, forHooks: Object.fromEntries(others), warnings }
}
