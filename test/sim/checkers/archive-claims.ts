import { MemoryLevel } from 'memory-level'
import { restore, verify } from '../../../lib/add-ons/archive/index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import type { SharedFolder } from '../harness/share.ts'
import { folderOf } from '../harness/share.ts'

/** So many claims of each kind are put to the test. */
const SAMPLE = 6

interface Claim {
  readonly who: string
  readonly position: number
  readonly files: Map<string, Uint8Array>
}

/** Each time that an archive has said "safe", with the files of that moment. */
export class Claims {
  readonly #folder: SharedFolder
  readonly #byKind = new Map<string, Claim[]>()

  constructor (folder: SharedFolder) {
    this.#folder = folder
  }

  /** The writes up to `position` can be restored. It cannot know of files that vanish from number `lost` on. */
  add (kind: string, who: string, position: number, lost: number): void {
    const files = new Map([...this.#folder.lost.slice(lost), ...this.#folder.files])
    this.#byKind.set(kind, [...this.#byKind.get(kind) ?? [], { who, position, files }])
  }

  /** `dataAt`: what the disks had at a position. Resolves with the claims that are false. */
  async judge (
    random: Random, dataAt: (position: number) => string | undefined, textOf: (entries: Array<[string, string]>) => string
  ): Promise<string[]> {
    const problems: string[] = []
    for (const [kind, claims] of this.#byKind) {
      for (let i = 0; i < SAMPLE && claims.length > 0; i++) {
        const [{ who, position, files }] = claims.splice(random.below(claims.length), 1) as [Claim]
        const folder = folderOf(files)
        const found = files.size === 0 ? [] : (await verify(folder)).branches
        const ends = found.flatMap(({ branch, moments }) => moments.map(({ toPosition: to }) => ({ branch, to })))
        const newest = ends.sort((a, b) => a.to - b.to).pop()
        const into = new MemoryLevel<string, string>()
        if (newest !== undefined) await restore({ folder, into, ...newest, ttl: false })
        // Entries that are no writes need not be stored.
        const expected = dataAt(Math.max(position, newest?.to ?? 0))
        const isTrue = expected === undefined || textOf(await into.iterator().all()) === expected
        if (newest === undefined || !isTrue) {
          problems.push(`archive: ${kind} on ${who} says that position ${position} is safe, and a restore ends at ${newest?.to}`)
        }
      }
    }
    return problems
  }
}
