/** Distinguishes writes that an exchange has imported from local ones. See `spec/exchange.md`, "Steps in the log". */
import { compareBytes } from '../../base/bytes.ts'
import { Operations } from '../../core/model/operations.ts'
import { HIDDEN, hiddenOwners } from '../../store/keys.ts'
import { ByteReader } from '../../wire/bytes.ts'

/**
 * Marks a write as imported by an exchange: such a write begins by putting and deleting this key. User code cannot
 * write the key.
 */
export const IMPORT_KEY: Uint8Array = Uint8Array.of(...HIDDEN, hiddenOwners.exchange, 0x69)

export function isImport (body: Uint8Array): boolean {
  const operations = new Operations(body)
  return operations.next() && compareBytes(operations.key, IMPORT_KEY) === 0
}

/**
 * For an imported write, returns a function that gives the site that wrote a key; else null. The key must be a subarray
 * of `body`.
 */
export function sitesIn (body: Uint8Array): ((key: Uint8Array) => string) | null {
  if (!isImport(body)) return null
  const operations = new Operations(body)
  operations.next()
  const table = new ByteReader(operations.value)
  operations.next()
  const runs: Array<{ site: string, end: number }> = []
  while (table.remaining > 0) {
    const site = table.text(table.remaining)
    for (let count = table.varint(); count > 0 && operations.next();) count--
    runs.push({ site, end: body.byteOffset + operations.end })
  }
  return key => runs.find(({ end }) => key.byteOffset <= end)?.site ?? ''
}
