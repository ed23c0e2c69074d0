import type { AdminClient } from './client.ts'
import { base64 } from './client.ts'

const SUBLEVELS_MAX = 1000

/** Finds the tables among the sublevels that a command writes to: it does not update their indexes. */
export class WrittenTables {
  /** The prefixes of those sublevels, in latin1. */
  readonly #prefixes = new Set<string>()

  add (key: Uint8Array): void {
    if (key[0] !== 0x21 || this.#prefixes.size === SUBLEVELS_MAX) return
    const prefix = /^(?:![^!]+!)+/.exec(Buffer.from(key.subarray(0, 1024)).toString('latin1'))?.[0]
    if (prefix !== undefined) this.#prefixes.add(prefix)
  }

  /** The end of the command's report; empty if it has written to no table. */
  async warning (client: AdminClient): Promise<string> {
    if (this.#prefixes.size === 0) return ''
    const keys = [...this.#prefixes].map(prefix => Buffer.from(`${prefix.slice(0, -1)}.table!definitions`, 'latin1'))
    let count = 0
    try {
      await client.call('get', { keys: keys.map(base64) }, ({ value }) => { if (value !== null) count++ })
    } catch {
      // The writes have succeeded, so the command has, too.
      return '\nIf these keys are rows of a table, its indexes were not updated: call its check()'
    }
    if (count === 0) return ''
    const tables = count === 1 ? 'a table' : `${count} tables`
    return `\nThe indexes of ${tables} were not updated: call check() to repair them`
  }
}
