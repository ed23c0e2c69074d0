import { notHeldError } from '../../../add-ons/archive/held-part.ts'
import type { Bytes, Put } from '../../../add-ons/http-api/protocol.ts'
import type { Output } from '../output.ts'
import { printableInLine } from '../printable.ts'
import type { AdminClient } from './client.ts'
import { base64 } from './client.ts'
import type { Range } from './keys.ts'
import { rangeFields } from './keys.ts'

export interface Found {
  readonly value: Bytes
  readonly ttlMs?: number
}

export interface Scan {
  readonly range: Range
  readonly limit?: number | undefined
  readonly reverse?: boolean
  /** Whether to skip reading values, and return them as empty. */
  readonly keysOnly?: boolean
  /** Adds `ttlMs` to expiring entries. */
  readonly ttl?: true
  /** Whether to fail if the node holds only a part of the range. */
  readonly mustBeWhole?: boolean
}

/** The entries of a running node, or of a directory. */
export interface DataSource {
  get (key: Buffer): Promise<Found | null>
  /** Yields batches from one snapshot. Throws if the result is incomplete. */
  scan (scan: Scan): AsyncIterable<Put[]>
}

/** Reads from a running node, printing its warnings. With `local`, it does not ask the cluster. */
export function dataOf (client: AdminClient, output?: Pick<Output, 'note'>, local = false): DataSource {
  const note = (warning?: string): void => { if (warning !== undefined) output?.note(printableInLine(warning)) }
  return {
    async get (key) {
      const values: Array<Bytes | null> = []
      const fields = { keys: [base64(key)], ttl: true, local }
      const { warning, ...end } = await client.call('get', fields, ({ value }) => { values.push(value) })
      note(warning)
      const [value = null] = values
      return value === null ? null : { value, ...end }
    },
    async * scan ({ range, mustBeWhole, ...options }) {
      const { warning } = yield * client.stream('scan', { ...rangeFields(range), ...options, local })
      if (warning !== undefined && mustBeWhole === true) throw notHeldError()
      note(warning)
    }
  }
}
