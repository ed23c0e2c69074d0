/** A model of a file synchroniser, in virtual time. Each site has its own copy of the folder. */
import type { Folder } from '../../../lib/add-ons/archive/index.ts'
import { sleep } from '../../../lib/base/wait.ts'
import type { Environment } from '../../../lib/base/env.ts'
import type { Random, World } from '../../../lib/tools/sim/index.ts'

/**
 * `'EIO'`: listings come from a cache, and all else fails. `'unmounted'`: all calls fail. `'empty'`: the mount point
 * is empty and read-only. `'hang'`: no call returns, not even later.
 */
export type Outage = 'EIO' | 'unmounted' | 'empty' | 'hang'

export interface FolderObserver {
  onRead (name: string, isWhole: boolean): void
  onCreate (name: string, bytes: Uint8Array): void
  onDelete (name: string): void
}

export class Copy {
  readonly files = new Map<string, Uint8Array>()
  /** The number of the last change of each name that has reached this copy. */
  readonly versions = new Map<string, number>()
  outage: Outage | null = null
}

export class Synchroniser {
  readonly copies: Copy[] = []
  /** Every file that was ever created, as it was written. */
  readonly originals = new Map<string, Uint8Array>()
  /** Changes that are on their way. */
  inTransit = 0
  readonly #world: World
  readonly #random: Random
  readonly #delayMsMax: number
  #changes = 0

  /** With `delayMsMax` 0, all sites share one directory. */
  constructor (world: World, delayMsMax: number) {
    this.#world = world
    this.#random = world.random.fork()
    this.#delayMsMax = delayMsMax
  }

  addCopy (): Copy {
    const copy = new Copy()
    this.copies.push(copy)
    return copy
  }

  /** The view that one process has of a copy. */
  mount (copy: Copy, env: Environment, observer: FolderObserver): Folder {
    const enter = async (call: 'list' | 'read' | 'write'): Promise<void> => {
      if (call === 'write') await sleep(env, 5)
      if (copy.outage === 'hang') await new Promise(() => {})
      if (copy.outage === 'unmounted' || (copy.outage !== null && call !== 'list')) {
        throw systemError(copy.outage === 'EIO' ? 'EIO' : 'ENOENT')
      }
    }
    return {
      toString: () => 'the folder',
      list: async () => {
        await enter('list')
        return copy.outage === 'empty' ? [] : [...copy.files.keys()]
      },
      read: async name => {
        await enter('read')
        const bytes = copy.files.get(name)
        if (bytes === undefined) throw systemError('ENOENT')
        observer.onRead(name, bytes === this.originals.get(name))
        return bytes
      },
      create: async (name, bytes) => {
        await enter('write')
        this.originals.set(name, bytes)
        observer.onCreate(name, bytes)
        this.change(copy, name, bytes)
      },
      delete: async name => {
        await enter('write')
        if (!copy.files.has(name)) return
        observer.onDelete(name)
        this.change(copy, name, null)
      }
    }
  }

  /** Writes or deletes a file in one copy. Each other copy gets that after a delay of its own, so in any order. */
  change (origin: Copy, name: string, bytes: Uint8Array | null): void {
    const version = ++this.#changes
    const apply = (copy: Copy, content: Uint8Array | null): void => {
      if (version < (copy.versions.get(name) ?? 0)) return
      copy.versions.set(name, version)
      if (content === null) copy.files.delete(name)
      else copy.files.set(name, content)
    }
    for (const copy of this.copies) {
      if (copy === origin || this.#delayMsMax === 0) {
        apply(copy, bytes)
        continue
      }
      const delayMs = this.#delay()
      this.#later(delayMs, () => { apply(copy, bytes) })
      if (bytes === null || !this.#random.chance(0.2)) continue
      // It is written under its final name, and stands half-written for up to half of its delay.
      const half = bytes.subarray(0, this.#random.below(bytes.length))
      this.#later(delayMs * (1 - this.#random.next() / 2), () => { apply(copy, half) })
    }
  }

  /** From a second to the maximum; each order of magnitude is as likely as the others. */
  #delay (): number {
    return 1000 * (this.#delayMsMax / 1000) ** this.#random.next()
  }

  #later (delayMs: number, run: () => void): void {
    this.inTransit++
    this.#world.schedule(delayMs, 'synchronise', () => {
      this.inTransit--
      run()
    })
  }
}

function systemError (code: string): Error {
  return Object.assign(new Error(`${code}: the folder fails`), { code })
}
