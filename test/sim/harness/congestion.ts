import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'

/** The delay grows by so much per millisecond. A sudden one would be silence, for which the follower sends its clients away. */
const GROWTH = 0.5

/** Delays all that the coordinator sends to one follower, so that its estimate of the age is behind. */
export class Congestion {
  readonly #cluster: SimCluster
  #link: { readonly from: string, readonly to: string, readonly ms: number, readonly since: number } | null = null

  constructor (cluster: SimCluster) {
    this.#cluster = cluster
    const { fabric } = cluster
    const delay = fabric.delay.bind(fabric)
    fabric.delay = (from, to, bytes) => {
      const link = this.#link
      const extraMs = link?.from === from && link.to === to ? Math.min(link.ms, GROWTH * (fabric.now - link.since)) : 0
      return delay(from, to, bytes) + extraMs
    }
  }

  get coordinator (): SimMachine | undefined {
    return this.#cluster.machines.find(({ up, replicator }) => up && replicator.stats().isCoordinator)
  }

  /** Replaces the last delay. */
  begin (follower: SimMachine, ms: number): void {
    const from = this.coordinator?.name ?? ''
    this.#cluster.world.say(`the way from ${from} to ${follower.name} takes ${ms.toFixed(0)} ms`)
    this.#link = { from, to: follower.name, ms, since: this.#cluster.world.now }
  }

  end (): void { this.#link = null }
}
