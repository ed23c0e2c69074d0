import type { Environment } from '../../base/env.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import type { RecordKeys } from './model/records.ts'

/** What one exchange is, on one node. */
export interface Scope {
  readonly name: string
  /** The default is known only once the node has a cluster. */
  readonly site: string
  readonly range: KeyRange
  readonly keys: RecordKeys
  readonly env: Environment
  readonly keepMs: number
  readonly leaseMs: number
  /** About how many keys a piece or a part of a step has. Tests make it small. */
  readonly batchKeys: number
  /** Every node of the site can read interrupted deltas that are kept to be continued. */
  readonly canPark: boolean
  readonly keyBytesMax: number
  readonly valueBytesMax: number
  /** The version of the data that the site writes, and the oldest that this program reads. */
  readonly schema: { readonly current: number, readonly oldest: number }
  /** Of several different values, the oldest first. Null: the last one wins. Never throws. */
  merge (key: Uint8Array, values: readonly Uint8Array[]): Uint8Array | null
}
