import type { FileImage } from './file.ts'
import { SimFile } from './file.ts'
import type { Random } from './random.ts'

export type DirectoryImage = ReadonlyArray<readonly [name: string, file: FileImage]>

/** A file's creation, renaming or removal. */
export interface NameChange {
  readonly file: SimFile
  readonly from: string | null
  readonly to: string | null
}

/** A change in flight, which a crash may leave partly applied. */
export class PendingChange<T> {
  readonly #land: (part: number) => T
  #landed = false

  /** `land` applies the fraction `part` of the change. */
  constructor (land: (part: number) => T) {
    this.#land = land
  }

  land (part = 1): T {
    this.#landed = true
    return this.#land(part)
  }

  /** Randomly applies none, part or all of an unapplied change. */
  interrupt (random: Random): void {
    if (!this.#landed && random.chance(0.5)) this.land(random.chance(0.5) ? 1 : random.next())
  }
}

/**
 * The plain files of a simulated machine. Synced writes are durable. A killed process leaves its writes in the page
 * cache, and perhaps a prefix of a write in flight. A power cut may lose each unsynced sector and name change
 * independently.
 */
export class SimDirectory {
  #names = new Map<string, SimFile>()
  #stable = new Map<string, SimFile>()
  /** The unsynced name changes, in order. */
  #changes: NameChange[] = []
  readonly #pending = new Set<PendingChange<unknown>>()
  #written = 0
  /** Called when anything has changed, or become durable. */
  onChange: (() => void) | null = null

  /** The files that processes see. */
  get names (): ReadonlyMap<string, SimFile> {
    return this.#names
  }

  /** The files left if a power cut loses all unsynced changes. */
  get stable (): ReadonlyMap<string, SimFile> {
    return this.#stable
  }

  /** How many changes were ever made. */
  get written (): number {
    return this.#written
  }

  /** Captures all files, including unsynced writes. */
  image (): DirectoryImage {
    return [...this.#names].map(([name, file]) => [name, file.image()])
  }

  /** Restores all files from an image, durably. */
  replace (image: DirectoryImage): void {
    this.#names = new Map(image.map(([name, file]) => [name, new SimFile(file, true)]))
    this.#stable = new Map(this.#names)
    this.#changes = []
    this.#pending.clear()
    this.onChange?.()
  }

  /** Registers a change in flight. Call `end()` when it finishes. */
  begin<T> (land: (part: number) => T): PendingChange<T> {
    const pending = new PendingChange((part) => {
      const landed = land(part)
      this.#written++
      this.onChange?.()
      return landed
    })
    this.#pending.add(pending)
    return pending
  }

  end (pending: PendingChange<unknown>): void {
    this.#pending.delete(pending)
  }

  /** Makes a name change visible, but not yet durable. */
  change (change: NameChange): NameChange {
    apply(this.#names, change)
    this.#changes.push(change)
    return change
  }

  /** Makes this change and all earlier ones durable. */
  settle (change: NameChange): void {
    for (const each of this.#changes.splice(0, this.#changes.indexOf(change) + 1)) apply(this.#stable, each)
    this.onChange?.()
  }

  /** Interrupts the changes in flight when their process dies. */
  interrupt (random: Random): void {
    for (const pending of this.#pending) pending.interrupt(random)
    this.#pending.clear()
  }

  /** Simulates a power cut, after `interrupt()`. Returns how many sectors and name changes were lost. */
  cutPower (random: Random): number {
    let lost = 0
    for (const change of this.#changes) {
      if (random.chance(0.5)) apply(this.#stable, change)
      else lost++
    }
    this.#changes = []
    this.#names = new Map(this.#stable)
    for (const file of this.#names.values()) lost += file.cutPower(random)
    this.onChange?.()
    return lost
  }
}

function apply (names: Map<string, SimFile>, { file, from, to }: NameChange): void {
  // If an earlier change was lost, the name may belong to another file.
  if (from !== null && names.get(from) === file) names.delete(from)
  if (to !== null) names.set(to, file)
}
