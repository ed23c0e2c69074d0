import type { Folder } from '../../../lib/add-ons/archive/index.ts'
import type { SimMachine, World } from '../../../lib/tools/sim/index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'

/** A folder that all machines share: what is in it, and who does not see which file yet. */
export class SharedFolder {
  readonly files = new Map<string, Uint8Array>()
  readonly late = new Set<string>()
  /** The files that have vanished, in that order. */
  readonly lost: Array<[name: string, bytes: Uint8Array]> = []
  /** The machine from which it takes no files. */
  refused: string | null = null
  /** It takes its time, loses answers, keeps halves, and shows files late. */
  isBad = true
  /** It loses files that it had. */
  readonly #loses: boolean
  readonly #world: World
  readonly #random: Random

  constructor (world: World, random: Random) {
    this.#world = world
    this.#random = random
    this.#loses = random.chance(0.4)
  }

  /** As one machine reaches it, over a network of its own. */
  on ({ process, name: machine }: SimMachine): Folder {
    const { files, late } = this
    const random = this.#random
    const pass = async (): Promise<void> => {
      const isLost = this.isBad && random.chance(0.2)
      await new Promise<void>((resolve, reject) => {
        const arrive = (): void => { isLost ? reject(new Error('the network is bad')) : resolve() }
        process.setTimer(arrive, random.below(this.isBad ? 2000 : 50))
      })
    }
    return {
      toString: () => 'share',
      list: async () => {
        await pass()
        return [...files.keys()].filter(name => !late.has(name))
      },
      listFrom: async (first) => {
        await pass()
        return [...files.keys()].filter(name => name >= first && !late.has(name))
      },
      read: async (name) => {
        await pass()
        const bytes = files.get(name)
        if (bytes === undefined) throw new Error(`there is no ${name}`)
        return bytes
      },
      create: async (name, bytes) => {
        if (machine === this.refused) throw new Error('access denied')
        // From here on, a killed process leaves a half behind. If whole files were lost, too, nobody could tell which half
        // was never gone on from.
        if (this.isBad && random.chance(0.2) && !this.#loses) {
          const half = bytes.subarray(0, random.below(bytes.length))
          // A folder must store files atomically. This one keeps only the part of that rule on which a retry depends.
          if (files.get(name)?.length !== bytes.length) files.set(name, half)
        }
        await pass()
        files.set(name, bytes)
        await pass()
        if (!this.isBad || !random.chance(0.3)) return
        if (this.#loses) this.#lose()
        late.add(name)
        this.#world.schedule(random.below(30_000), 'a file shows up', () => { late.delete(name) })
      },
      delete: async (name) => { files.delete(name) }
    }
  }

  /** One of the newest files, any file, or all. */
  #lose (): void {
    const all = [...this.files]
    if (all.length === 0) return
    const random = this.#random
    for (const file of random.chance(0.05) ? all : [random.pick(random.chance(0.5) ? all.slice(-3) : all)]) {
      this.#world.say(`${file[0]} vanishes`)
      this.files.delete(file[0])
      this.lost.push(file)
    }
  }
}

/** Files as they are, with nothing in between. */
export function folderOf (files: Map<string, Uint8Array>): Folder {
  return {
    toString: () => 'share',
    list: async () => [...files.keys()],
    read: async name => files.get(name) as Uint8Array,
    create: async (name, bytes) => { files.set(name, bytes) },
    delete: async (name) => { files.delete(name) }
  }
}
