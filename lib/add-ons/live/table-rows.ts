/** Keeps a mutator's own `tx` from writing the rows of a table, which would bypass its indexes. */
import type { AnyLevel } from '../../base/any-level.ts'
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { definitionsKeyOf, hasIndexes } from '../table/table-prefixes.ts'
import { codeOf } from './failures.ts'
import { prefixOf } from './shape.ts'

const TEXT = { keyEncoding: 'utf8', valueEncoding: 'utf8' }

/** `written` has the prefixes of the sublevels that the mutator has written. `db` is the replicated database. */
export async function assertNoIndexedRows (tx: Transaction, db: AnyLevel, written: Iterable<string>): Promise<void> {
  for (const whole of written) {
    const prefix = whole.slice(prefixOf(db).length)
    if (prefix === '') continue
    const definitions = await tx.get<string, string>(definitionsKeyOf(prefix), TEXT).catch((error: unknown) => {
      // An observer of one sublevel holds nothing beside it, and so supports only tables within it.
      if (codeOf(error) !== codes.notSupported) throw error
      return undefined
    })
    if (!hasIndexes(definitions)) continue
    const name = quoted(sublevelNames(prefix).join('/'))
    throw new TypeError(`A mutator's tx would bypass the indexes of the table ${name}: on the server, call the ` +
      "table's put(), update() or del() with { tx: server.tx }")
  }
}
