/**
 * The empty file that is in a directory from the start of the command `restore` until a restore there has finished.
 * It is only a reason to look at the data: another node or an earlier release can finish, and leave the file.
 */
import { existsSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { syncDirectory, writeSynced } from '../files/disk.ts'
import { RESERVED } from './keys.ts'
import { RESTORING } from './own-keys.ts'
import type { Store } from './store.ts'

/** Appended to the path of the node's subdirectory. Earlier releases ignore this file. */
export const RESTORING_SUFFIX = '-restoring'
export const RESTORE_MARKER = `quorum-level${RESTORING_SUFFIX}`

export class RestoreMarker {
  readonly #path: string

  constructor (path: string) { this.#path = resolve(path) }

  static in (location: string): RestoreMarker { return new RestoreMarker(join(location, RESTORE_MARKER)) }

  get exists (): boolean { return existsSync(this.#path) }

  /** Also creates the directory. */
  async write (): Promise<void> {
    await mkdir(dirname(this.#path), { recursive: true })
    await syncDirectory(dirname(this.#path), () => writeSynced(this.#path, []))
  }

  async remove (): Promise<void> {
    if (this.exists) await syncDirectory(dirname(this.#path), () => rm(this.#path, { force: true }))
  }

  /** Returns whether a restore is unfinished, according to both the marker and the data. Removes an outdated marker. */
  async review (store: Store): Promise<boolean> {
    if (!this.exists) return false
    let isEmpty = true
    for await (const keys of store.keys({ lt: RESERVED }, { limit: 1 })) isEmpty &&= keys.length === 0
    // In this order, a restore that begins meanwhile is not taken for a finished one.
    if (isEmpty || await store.get(RESTORING) !== undefined) return true
    await this.remove()
    return false
  }
}
