import type { Operations } from '../archive/batches.ts'
import {
  definitionsKeyOf, hasIndexes, OWN_TABLE_WARNING, PREFIX_LENGTH_MAX, prefixOfKey, rowsPrefixOf,
  UNKNOWN_TABLE_WARNING, WrittenTables
} from '../table/table-prefixes.ts'
import { assertDefinitionsParsable } from './guarded-snapshot.ts'
import type { AdminNode } from './job.ts'
import type { Reads } from './read-limiter.ts'
import { readOne } from './read-limiter.ts'
import type { Scope } from './scope.ts'

/** Up to this many keys are looked up by one get each. */
const GETS_MAX = 8

/** Warns of tables whose indexes a request's raw writes have bypassed. */
export class RawWrites {
  readonly #node: AdminNode
  readonly #tables = new WrittenTables()
  readonly #rootLength: number
  #root: string | undefined
  /** Whether a key lay directly in the token's sublevel, which may be a table. */
  #hasOwnKey = false

  constructor (node: AdminNode, root: Scope) {
    this.#node = node
    this.#rootLength = root.tokenPrefixLength
  }

  add (operations: Operations): this {
    if (this.#rootLength > PREFIX_LENGTH_MAX) return this
    for (const { key } of operations) {
      this.#root ??= Buffer.from(key.subarray(0, this.#rootLength)).toString()
      const local = key.subarray(this.#rootLength)
      this.#hasOwnKey ||= this.#rootLength > 0 && prefixOfKey(local) === ''
      this.#tables.add(local)
    }
    return this
  }

  /** Builds the warning. Reads only locally, for keys in sublevels, and never rejects. */
  async warning (reads: Reads): Promise<{ warning?: string }> {
    const root = this.#root ?? ''
    const own = this.#hasOwnKey
      ? await haveIndexes(this.#node, reads, [definitionsKeyOf(rowsPrefixOf(root))])
        .then(([isTable]) => isTable === true ? OWN_TABLE_WARNING : undefined, () => UNKNOWN_TABLE_WARNING)
      : undefined
    const within = await this.#tables.warning(keys => haveIndexes(this.#node, reads, keys.map(key => root + key)))
    const warning = [...new Set([own, within])].filter(Boolean).join('\n')
    return warning === '' ? {} : { warning }
  }
}

/** Whether a token's own sublevel is a table with indexes, whose definitions lie beyond the token's reach. */
export async function isIndexedTableAt (node: AdminNode, root: Scope, reads: Reads): Promise<boolean> {
  if (root.tokenPrefixLength === 0 || root.tokenPrefixLength > PREFIX_LENGTH_MAX) return false
  // A token must be able to learn its rights from a node that cannot read. A write there warns.
  const [isIndexed] = await haveIndexes(node, reads, [definitionsKeyOf(root.prefix(''))]).catch(() => [])
  return isIndexed === true
}

/** `keys` are the keys of table definitions. */
async function haveIndexes (node: AdminNode, reads: Reads, keys: string[]): Promise<boolean[]> {
  const { db } = node.kernel
  const snapshot = db.supports.explicitSnapshots ? db.snapshot() : undefined
  const options = { keyEncoding: 'utf8', valueEncoding: 'utf8', snapshot }
  try {
    // LevelDB's `hasMany()` steps over the deleted keys behind each absent one, so it only replaces many gets.
    const found = db.supports.has && keys.length > GETS_MAX ? await db.hasMany(keys, options) : keys.map(() => true)
    for (const [i, key] of keys.entries()) {
      if (found[i] !== true) continue
      const definitions = await readOne(reads, () => db.get<string, string>(key, options))
      assertDefinitionsParsable(definitions)
      found[i] = hasIndexes(definitions)
    }
    return found
  } finally {
    await snapshot?.close()
  }
}
