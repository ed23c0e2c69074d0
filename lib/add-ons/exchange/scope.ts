import type { Environment } from '../../base/env.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import type { RecordKeys } from './model/records.ts'

/** The resolved configuration of one exchange. */
export interface Scope {
  readonly name: string
  /** The site's label. Its default is known only once the node has a cluster. */
  readonly site: string
  readonly range: KeyRange
  readonly keys: RecordKeys
  readonly env: Environment
  readonly keepMs: number
  readonly leaseMs: number
  /** The approximate number of keys per piece or batch. Tests make it small. */
  readonly batchKeys: number
  /** Whether the site's protocol level allows keeping interrupted deltas. */
  readonly canPark: boolean
  readonly keyBytesMax: number
  readonly valueBytesMax: number
  /** The version of the data that the site writes, and the oldest that this program reads. */
  readonly schema: { readonly current: number, readonly oldest: number }
  /** Merges distinct values, given oldest first. Returns null to let the last win. Never throws. */
  merge (key: Uint8Array, values: readonly Uint8Array[]): Uint8Array | null
}
