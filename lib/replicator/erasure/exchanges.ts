import { HIDDEN, hiddenOwners } from '../../store/keys.ts'
import type { Store } from '../../store/store.ts'
import { ByteReader } from '../../wire/bytes.ts'

/**
 * The key tag of the record that registers an exchange. Its value begins with the exchange's name. See
 * `spec/exchange.md`, "Records".
 */
const REGISTRY = 0x6e

/** The names of the exchanges that have records in a store, and so a second copy of each value in their range. */
export async function storedExchanges (store: Store): Promise<string[]> {
  const startOf = (kind: number): Uint8Array => Uint8Array.of(...HIDDEN, hiddenOwners.exchange, kind)
  const names: string[] = []
  for await (const records of store.entries({ gte: startOf(REGISTRY), lt: startOf(REGISTRY + 1) })) {
    for (const [, record] of records) names.push(new ByteReader(record).text(record.length))
  }
  return names
}
