import fs from 'node:fs'
import { join } from 'node:path'
import type { TablesSummary } from './manifest-tail.ts'

export interface Checked {
  readonly fingerprint: string
  /** Only the keys before this one are checked; null: all. */
  readonly before: Uint8Array | null
}

/**
 * The file `checked`, which names a set of tables in which no old version hides a newer one. It only saves a check, so
 * it is never synced.
 */
export class CheckedMarker {
  readonly #directory: string
  readonly #path: string

  constructor (directory: string) {
    this.#directory = directory
    this.#path = join(directory, 'checked')
  }

  /** Returns null if the marker is missing, torn or unreadable. */
  read (): Checked | null {
    try {
      const [, fingerprint, before] = /^(\w+)(?: ([0-9a-f]*))?\n$/.exec(fs.readFileSync(this.#path, 'latin1')) ?? []
      if (fingerprint === undefined) return null
      return { fingerprint, before: before === undefined ? null : Buffer.from(before, 'hex') }
    } catch {
      return null
    }
  }

  /** Tables without overlap need no marker. */
  write ({ fingerprint, hasOverlap }: TablesSummary, before: Uint8Array | null = null): void {
    if (!hasOverlap) return this.remove()
    fs.mkdirSync(this.#directory, { recursive: true })
    fs.writeFileSync(this.#path, `${fingerprint}${before === null ? '' : ` ${Buffer.from(before).toString('hex')}`}\n`)
  }

  remove (): void {
    fs.rmSync(this.#path, { force: true })
  }
}
