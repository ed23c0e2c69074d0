import fs from 'node:fs'
import { join } from 'node:path'
import type { TablesSummary } from './manifest-tail.ts'

/**
 * The file `checked`: the fingerprint of a set of tables in which no old version hides a newer one. It only saves a
 * check, so it is never synced.
 */
export class CheckedMarker {
  readonly #directory: string
  readonly #path: string

  /** `directory`: the node's own, inside that of the database. */
  constructor (directory: string) {
    this.#directory = directory
    this.#path = join(directory, 'checked')
  }

  /** Empty if there is none, or it cannot be read now. */
  read (): string {
    try {
      return fs.readFileSync(this.#path, 'latin1').trim()
    } catch {
      return ''
    }
  }

  /** Tables without overlap need no marker. */
  write ({ fingerprint, hasOverlap }: TablesSummary): void {
    if (!hasOverlap) return this.remove()
    fs.mkdirSync(this.#directory, { recursive: true })
    fs.writeFileSync(this.#path, `${fingerprint}\n`)
  }

  remove (): void {
    fs.rmSync(this.#path, { force: true })
  }
}
