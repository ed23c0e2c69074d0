/** Freezes a machine just before one of its writes, after every check that its own code could make. */
import type { Folder } from '../../../lib/add-ons/archive/index.ts'
import { kernelParts } from '../../../lib/replicator/kernel/kernel-parts.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'

export class Freezer {
  readonly #cluster: SimCluster
  readonly #machine: SimMachine
  /** The number of writes until the freeze. */
  #left = Infinity
  #thawed: PromiseWithResolvers<void> | null = null

  constructor (cluster: SimCluster, machine: SimMachine) {
    this.#cluster = cluster
    this.#machine = machine
    const { requests } = kernelParts.get(machine.db)!.runner.node
    const submit = requests.submit.bind(requests)
    requests.submit = (write, deadline, isCounted) => {
      const thawed = this.#beforeWrite()
      if (thawed === null) return submit(write, deadline, isCounted)
      // A timeout must not be what stops the write.
      return thawed.then(() => submit(write, machine.process.now() + 10_000, isCounted))
    }
  }

  get isFrozen (): boolean { return this.#thawed !== null }

  /** Counts from now, and from 1. */
  freezeBeforeWrite (number: number): void { this.#left = number }

  /** The folder as this machine uses it. Creating or deleting a file is a write too. */
  folder (folder: Folder): Folder {
    return {
      toString: () => folder.toString(),
      list: () => folder.list(),
      read: name => folder.read(name),
      create: async (name, bytes) => {
        await this.#beforeWrite()
        await folder.create(name, bytes)
      },
      delete: async name => {
        await this.#beforeWrite()
        await folder.delete(name)
      }
    }
  }

  /** Resumes the machine, and lets the write continue once nothing but a fence can stop it. */
  async thaw (): Promise<void> {
    this.#left = Infinity
    const [cluster, machine] = [this.#cluster, this.#machine]
    machine.resume()
    await cluster.run(() => false, 1000)
    const isBack = (): boolean => cluster.machines.some(({ replicator }) =>
      replicator !== machine.replicator && replicator.stats().live.includes(machine.replicator.stats().id))
    await cluster.run(() => isBack() && machine.replicator.status === 'ready')
    this.#thawed?.resolve()
    await cluster.run(() => false, 3000)
  }

  #beforeWrite (): Promise<void> | null {
    if (--this.#left !== 0) return null
    // Its monotonic clock stands still, so no timer warns it.
    this.#machine.suspend()
    this.#thawed = Promise.withResolvers()
    return this.#thawed.promise
  }
}
