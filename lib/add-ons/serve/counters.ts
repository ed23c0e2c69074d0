import { textOf } from '../../base/bounded-reads.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { asBytes } from './host.ts'
import { SMALL_BYTES } from './value-sizes.ts'
import type { Loader } from './values.ts'

/** Reads the value that a client increments. Its key may have a value of any size, so this needs read budget. */
export function readCounter (
  tx: Transaction, key: Uint8Array, isJson: boolean, { account, sizes }: Loader
): Promise<unknown> {
  const read = async (): Promise<unknown> => {
    const value = await tx.get<Uint8Array, Uint8Array>(key, asBytes)
    sizes.onRead([key], [value])
    const text = textOf(value)
    return isJson && text !== undefined ? numberIn(text) : text
  }
  // The client's slots already bound these, and on a busy node an account would throttle them until they time out.
  if (sizes.of(key) <= SMALL_BYTES) return read()
  // An increment must neither wait behind the client's reads, nor delay its renewals, so it has a third account.
  const share = sizes.known(key) === 0 ? account.urgent.urgent : account
  return share.run(() => sizes.of(key), read)
}

/** Returns null unless the JSON is a number. Other values are not parsed: an array can take 30 times its size. */
function numberIn (json: string): number | null {
  const [, number] = /^[ \t\r\n]*(-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?)[ \t\r\n]*$/i.exec(json) ?? []
  return number === undefined ? null : Number(number)
}
