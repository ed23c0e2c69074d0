/** The destination of `restore-range`: raw keys, or rows with index entries. */
import type { ConditionalPut, RangeTarget, RowOptions } from '../../../add-ons/archive/range-target.ts'
import type { Operations } from '../../../add-ons/archive/batches.ts'
import type { Put as ArchivedPut } from '../../../add-ons/archive/queue-parts.ts'
import { base64 as base64Of } from '../../../add-ons/archive/last-operations.ts'
import { toBatch } from '../../../add-ons/archive/target.ts'
import type { RefusedRow } from '../../../add-ons/http-api/protocol.ts'
import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import { codes } from '../../../base/errors.ts'
import { sublevelNames } from '../../../base/sublevel-prefix.ts'
import type { AdminError } from '../command.ts'
import type { AdminClient } from './client.ts'
import { base64 } from './client.ts'
import type { ProgramGuard } from './program-guard.ts'
import { addressOf } from './tables.ts'

const LISTED_MAX = 100

interface Put {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly ttlMs?: number
}

/** Writes one restore pass through a node. */
export class NodeTarget implements RangeTarget {
  /** The number of keys known to be committed. */
  written = 0
  refused = 0
  /** The first of the refused rows. */
  readonly refusals: RefusedRow[] = []
  readonly #client: AdminClient
  readonly #hasOnlyRows: boolean
  readonly #program: ProgramGuard | null

  /**
   * With `hasOnlyRows`, a value in a table's sublevel that is no row is refused, and not written as bytes. `program` is
   * asked before each write.
   */
  constructor (client: AdminClient, hasOnlyRows = false, program: ProgramGuard | null = null) {
    this.#client = client
    this.#hasOnlyRows = hasOnlyRows
    this.#program = program
  }

  async getMany (keys: Uint8Array[]): Promise<Array<Uint8Array | undefined>> {
    const values: Array<Uint8Array | undefined> = []
    await this.#client.call('get', { keys: keys.map(base64) }, ({ value }) => {
      values.push(value === null ? undefined : bytesOf(value))
    })
    return values
  }

  async write (operations: Operations, overwrite: boolean): Promise<number> {
    const entries = (operations as readonly Put[]).map(entryOf)
    await this.#program?.checkStillStopped()
    const { written } = await this.#client.call('put', { entries, ifAbsent: !overwrite })
    this.written += written
    return written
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
    await this.#program?.checkStillStopped()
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
    await this.#program?.checkStillStopped()
    await this.#client.call('del', { key: base64(key) })
  }

  async writeRows (
    prefix: string, puts: readonly ArchivedPut[], options: RowOptions
  ): ReturnType<RangeTarget['writeRows']> {
    const names = sublevelNames(prefix)
    const local = (key: Uint8Array): Uint8Array => key.subarray(prefix.length)
    const [before, others] = [this.written, new Set<string>()]
    const entries = puts.map(put => entryOf(toBatch({ ...put, key: local(put.key) }) as Put))
    const address = addressOf(names.at(-1), { sublevel: names.slice(0, -1) })
    await this.#program?.checkStillStopped()
    await this.#client.call('restore', { ...address, entries, ...options }, step => {
      this.written += step.written
      for (const row of step.refused) {
        if (row.cause === 'invalid' && !this.#hasOnlyRows) others.add(base64Of(bytesOf(row.storedKey)))
        else if (this.refused++ < LISTED_MAX) this.refusals.push(row)
      }
    })
    return { written: this.written - before, rest: puts.filter(({ key }) => others.has(base64Of(local(key)))) }
  }
}

function entryOf ({ key, value, ttlMs }: Put): object {
  return { key: base64(key), value: base64(value), ttlMs }
}
