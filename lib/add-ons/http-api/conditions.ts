/** The conditions of the routes `put` and `del`. Each loads a stored value, so they are checked within the budget. */
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { toJson } from '../archive/dump.ts'
import { declareWrite } from '../handle/declare-write.ts'
import { asBytes } from '../serve/host.ts'
import { readAtOnce } from '../serve/values.ts'
import type { Bytes } from './protocol.ts'
import type { Reads } from './read-limiter.ts'
import { readOne } from './read-limiter.ts'
import type { Scope } from './scope.ts'
import { stepLength } from './value-steps.ts'

export interface Condition {
  readonly key: Uint8Array
  /** Null if the key must be absent. */
  readonly ifValue: Buffer | null
}

/** A failed `ifValue`. `key` is relative to the request's sublevel. */
class ConditionFailure extends ReplicatorError {
  override readonly key: Bytes

  constructor (key: Bytes) {
    super(codes.condition, "Nothing was written: a key does not have its 'ifValue'", { outcome: 'aborted' })
    this.key = key
  }
}

/** Rejects with LEVEL_CONDITION_FAILED for the first condition that does not hold. */
export async function checkConditions (
  tx: Transaction, conditions: readonly Condition[], scope: Scope, reads: Reads
): Promise<void> {
  for (const { ifValue } of conditions) declareWrite(tx, ifValue === null)
  await forEachValue(tx, conditions.map(({ key }) => key), reads, (value, i) => {
    const { key, ifValue } = conditions[i] as Condition
    const holds = value === undefined ? ifValue === null : ifValue?.equals(value) === true
    if (!holds) throw new ConditionFailure(toJson(scope.local(key)))
  })
}

/** Whether each key has a value. Unlike `hasMany()`, it does not step over the deleted keys behind an absent one. */
export async function haveValues (tx: Transaction, keys: Uint8Array[], reads: Reads): Promise<boolean[]> {
  const found: boolean[] = []
  await forEachValue(tx, keys, reads, value => { found.push(value !== undefined) })
  return found
}

async function forEachValue (
  tx: Transaction, keys: Uint8Array[], reads: Reads, onValue: (value: Uint8Array | undefined, index: number) => void
): Promise<void> {
  const getMany = (some: Uint8Array[]): Promise<Array<Uint8Array | undefined>> => tx.getMany(some, asBytes)
  for (let next = 0; next < keys.length;) {
    await readOne(reads, async () => {
      const step = keys.slice(next, next + stepLength(keys, next, reads.sizes))
      for (const value of await readAtOnce(getMany, step, reads.sizes)) onValue(value, next++)
    })
  }
}
