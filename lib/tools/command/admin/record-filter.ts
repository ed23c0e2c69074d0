import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { hasNodeAt } from '../../../add-ons/archive/node-records.ts'
import { RESERVED } from '../../../store/keys.ts'
import { isNodeRecord } from '../../../store/reserved-space.ts'
import type { Salvage } from './salvage.ts'
import type { Database } from './shadow.ts'

/** Recognizes the records of the nodes that have wrapped a directory's database, or sublevels of it. */
export class RecordFilter {
  readonly #db: Database
  readonly #directory: string
  readonly #salvage: Salvage | undefined
  /** The last prefix that was looked up. Its keys are adjacent. */
  #last: { readonly prefix: string, readonly isNode: boolean } | null = null

  constructor (db: Database, directory: string, salvage?: Salvage) {
    this.#db = db
    this.#directory = directory
    this.#salvage = salvage
  }

  async has (key: Buffer, value: Uint8Array): Promise<boolean> {
    const at = key.indexOf(RESERVED)
    if (at === -1) return false
    const prefix = key.toString('latin1', 0, at)
    if (!/^(![#-~]*!)*$/.test(prefix)) return false
    if (this.#last?.prefix !== prefix) this.#last = { prefix, isNode: await this.#isOutermostNode(prefix) }
    return this.#last.isNode && isNodeRecord(key.subarray(at), value)
  }

  /** Inside another node's data, even a copy of a node's records is the user's. */
  async #isOutermostNode (prefix: string): Promise<boolean> {
    for (const { index } of prefix.matchAll(/![#-~]*!/g)) if (await this.#hasNode(prefix.slice(0, index))) return false
    return await this.#hasNode(prefix)
  }

  async #hasNode (text: string): Promise<boolean> {
    const prefix = Buffer.from(text)
    if (await hasNodeAt(this.#db, prefix).catch(this.#salvage?.tolerate) === true) return true
    // Damage may have taken the records that identify a node, and left others.
    const name = text === '' ? 'quorum-level' : `quorum-level-${prefix.toString('hex')}`
    return this.#salvage?.isDamaged === true && existsSync(join(this.#directory, name, 'watermark'))
  }
}
