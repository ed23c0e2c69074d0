/** The destination of `restore-range`: raw keys, or rows with index entries. */
import type { ConditionalPut, RangeTarget } from '../../../add-ons/archive/range-target.ts'
import type { Operations } from '../../../add-ons/archive/batches.ts'
import { toBatch } from '../../../add-ons/archive/target.ts'
import type { RefusedRow } from '../../../add-ons/http-api/protocol.ts'
import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import { WrittenTables } from '../../../add-ons/table/table-prefixes.ts'
import { codes } from '../../../base/errors.ts'
import type { AdminError } from '../command.ts'
import type { AdminClient } from './client.ts'
import { base64 } from './client.ts'
import type { TableAddress } from './tables.ts'

const LISTED_MAX = 100

interface Put {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly ttlMs?: number
}

export interface TargetTable {
  readonly address: TableAddress
  /** The key prefix of the table's rows. */
  readonly prefix: string
  /** Whether a refused row is skipped, or written without index entries. */
  readonly onRefusal: 'skip' | 'write'
}

/** Writes one restore pass through a node. With a table, the whole range must lie in its sublevel. */
export class NodeTarget implements RangeTarget {
  /** The number of keys known to be committed. */
  written = 0
  refused = 0
  /** The first of the refused rows. */
  readonly refusals: RefusedRow[] = []
  /** The sublevels written without updating indexes. */
  readonly bypassed = new WrittenTables()
  readonly #client: AdminClient
  readonly #table: TargetTable | undefined
  readonly #isDryRun: boolean

  /** With `isDryRun`, which requires `onRefusal: 'skip'`, `write()` only asks which rows the table would accept. */
  constructor (client: AdminClient, table?: TargetTable, isDryRun = false) {
    this.#client = client
    this.#table = table
    this.#isDryRun = isDryRun
  }

  async getMany (keys: Uint8Array[]): Promise<Array<Uint8Array | undefined>> {
    const values: Array<Uint8Array | undefined> = []
    await this.#client.call('get', { keys: keys.map(base64) }, ({ value }) => {
      values.push(value === null ? undefined : bytesOf(value))
    })
    return values
  }

  async write (operations: Operations, overwrite: boolean): Promise<number> {
    const before = this.written
    const puts = operations as readonly Put[]
    const rest = this.#table === undefined ? puts : await this.#writeRows(this.#table, puts, overwrite)
    if (rest.length > 0) await this.#writeBytes(rest, overwrite)
    return this.written - before
  }

  async firstKey (gte: Uint8Array, lt: Uint8Array): Promise<Uint8Array | undefined> {
    let first: Uint8Array | undefined
    const fields = { gte: base64(gte), lt: base64(lt), limit: 1, keysOnly: true }
    await this.#client.call('scan', fields, ({ key }) => { first = bytesOf(key) })
    return first
  }

  async writeIf (puts: readonly ConditionalPut[]): Promise<boolean> {
    const entries = puts
      .map(({ put, expected }) => ({ ...entryOf(toBatch(put) as Put), ifValue: expected && base64(expected) }))
    try {
      await this.#client.call('put', { entries })
    } catch (error) {
      if ((error as AdminError).code === codes.condition) return false
      throw error
    }
    this.written += puts.filter(({ expected }) => expected === null).length
    return true
  }

  async del (key: Uint8Array): Promise<void> {
    await this.#client.call('del', { key: base64(key) })
  }

  /** Resolves with the entries that are left to be written as bytes. */
  async #writeRows (table: TargetTable, puts: readonly Put[], overwrite: boolean): Promise<Put[]> {
    const { address, prefix, onRefusal } = table
    const local = (key: Uint8Array): Uint8Array => key.subarray(prefix.length)
    const left = new Set<string>()
    const entries = puts.map(put => entryOf({ ...put, key: local(put.key) }))
    await this.#client.call('restore', { ...address, entries, overwrite, dryRun: this.#isDryRun }, step => {
      this.written += step.written
      for (const row of step.refused) {
        if (onRefusal === 'write') left.add(bytesOf(row.storedKey).toString('latin1'))
        // A sublevel may also hold non-row keys, which a raw restore should write without complaint.
        if (onRefusal === 'write' && row.cause === 'invalid') continue
        if (this.refused++ < LISTED_MAX) this.refusals.push(row)
      }
    })
    return puts.filter(({ key }) => left.has(Buffer.from(local(key)).toString('latin1')))
  }

  async #writeBytes (puts: readonly Put[], overwrite: boolean): Promise<void> {
    for (const { key } of puts) this.bypassed.add(key)
    const { written } = await this.#client.call('put', { entries: puts.map(entryOf), ifAbsent: !overwrite })
    this.written += written
  }
}

function entryOf ({ key, value, ttlMs }: Put): object {
  return { key: base64(key), value: base64(value), ttlMs }
}
