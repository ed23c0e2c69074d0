import assert from 'node:assert/strict'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Load } from './slow-load.ts'
import { seededStore } from './seeded-store.ts'

const ONE_WAY_MS = 0.25
/** Longer than the first hold of a learner. */
const STEADY_MS = 4500
const HOLD_MAX_MS = 64_000

/**
 * One seeded history of a cluster in which the links of one member, the victim, become slow and fast again. The cluster
 * may start slowly, and have a distant member, which may be the victim. Only near members write and coordinate.
 */
export class SlowLinkRun {
  readonly steps: string[] = []
  readonly #cluster: SimCluster
  readonly #victim: SimMachine
  readonly #distant: SimMachine | null
  readonly #near: SimMachine[]
  /** What the victim's round trips take beyond its distance. */
  #extraMs = 0

  constructor (seed: number) {
    const names = [...seed % 2 === 0 ? 'abcde' : 'abc']
    const network = { delayMinMs: ONE_WAY_MS, delayMaxMs: 1.2 * ONE_WAY_MS }
    this.#cluster = new SimCluster({ seed, disk: seededStore(seed), names, network, replicator: { minConsensus: 1 } })
    const { machines, world: { random } } = this.#cluster
    this.#victim = random.pick(machines)
    this.#distant = random.pick([null, names.length === 3 ? this.#victim : random.pick(machines)])
    this.#near = machines.filter(machine => machine !== this.#victim && machine !== this.#distant)
    this.steps.push(`victim ${this.#victim.name} of ${names.length}`, `distant ${this.#distant?.name ?? 'none'}`)
  }

  /** Rejects at the first step after which the wrong members are live. */
  async play (): Promise<void> {
    const { random } = this.#cluster.world
    const changeLink = () => this.#changeLink()
    const events = [
      changeLink, () => this.#handOver(), () => this.#failOver(), () => this.#reconnect(), () => this.#restart()
    ]
    await this.#start()
    for (const event of [changeLink, random.pick(events), random.pick(events), changeLink]) {
      await event()
      await this.#check()
    }
  }

  get #coordinator (): SimMachine | undefined {
    return this.#near.find(({ replicator }) => replicator.stats().isCoordinator)
  }

  get #stats () { return (this.#near[0] as SimMachine).replicator.stats() }

  get #isSettled (): boolean {
    const { live, slowMembers } = this.#stats
    if (this.#extraMs === 0) return live.length === this.#cluster.machines.length
    return live.length === this.#cluster.machines.length - 1 &&
      slowMembers.some(({ name, learner, cause }) => name === this.#victim.name && learner && cause === 'network')
  }

  get #demotions (): number {
    return this.#stats.slowMembers.find(({ name }) => name === this.#victim.name)?.demotions ?? 0
  }

  async #start (): Promise<void> {
    const cluster = this.#cluster
    const startMs = cluster.world.random.pick([0, 40, 80, 120])
    this.steps.push(`start with +${startMs} ms`)
    this.#setDelays(startMs)
    assert(await cluster.start().run(() => cluster.ready), 'the cluster does not start')
    if (this.#coordinator === undefined) await this.#handOver()
    await this.#pass(300 + cluster.world.random.below(1000))
    this.#setDelays()
    const load = new Load(cluster, cluster.world.random.pick([[], this.#near]), 200)
    await this.#pass(2000)
    load.stop()
  }

  async #changeLink (): Promise<void> {
    this.#extraMs = this.#extraMs === 0 ? 50 + this.#cluster.world.random.below(60) : 0
    this.steps.push(`link +${this.#extraMs} ms`)
    this.#setDelays()
    if (this.#extraMs > 0) return
    assert(await this.#until(() => this.#isSettled, this.#demotions > 1 ? HOLD_MAX_MS : 2000), 'it is not promoted')
  }

  async #handOver (): Promise<void> {
    const next = this.#cluster.world.random.pick(this.#near.filter(machine => machine !== this.#coordinator))
    const demotions = this.#demotions
    // A member that has reconnected with the new coordinator is no learner until it is demoted again.
    const staysOut = this.#coordinator !== undefined && !this.steps.includes(`reset with ${next.name}`)
    this.steps.push(`handover to ${next.name}`)
    const load = new Load(this.#cluster, [next], 40)
    assert(await this.#until(() => this.#coordinator === next, 60_000), 'the coordinator stays')
    await this.#pass(1500)
    load.stop()
    if (staysOut) assert.equal(this.#demotions, demotions, 'the new coordinator has promoted it')
  }

  /** The restarted coordinator has forgotten the victim's distance, so it does not get the role again. */
  async #failOver (): Promise<void> {
    const failing = this.#coordinator
    if (failing === undefined || this.#near.length === 2) return this.#handOver()
    this.steps.push(`failure of ${failing.name}`)
    this.#near.splice(this.#near.indexOf(failing), 1)
    failing.kill()
    await this.#pass(2000)
    failing.start()
    await this.#pass(2000)
    if (this.#coordinator === undefined) await this.#handOver()
  }

  async #reconnect (): Promise<void> {
    const peer = this.#cluster.world.random.pick(this.#near)
    this.steps.push(`reset with ${peer.name}`)
    this.#cluster.reset(this.#victim, peer)
    await this.#pass(3000)
  }

  async #restart (): Promise<void> {
    this.steps.push('restart')
    this.#victim.kill()
    this.#victim.start()
    await this.#pass(3000)
  }

  async #check (): Promise<void> {
    const load = new Load(this.#cluster, this.#near.slice(0, 2), 200)
    assert(await this.#until(() => this.#isSettled, 10_000), `it is not ${this.#extraMs > 0 ? 'demoted' : 'live'}`)
    const { epoch } = this.#stats
    await this.#pass(STEADY_MS)
    load.stop()
    assert(this.#isSettled && this.#stats.epoch === epoch, 'the view has changed, but no link has')
    assert.deepEqual(this.#stats.slowMembers.filter(({ name }) => name !== this.#victim.name), [])
    assert.deepEqual(load.errors, [])
  }

  /** `sharedMs`: is added to all round trips. */
  #setDelays (sharedMs = 0): void {
    const { machines } = this.#cluster
    const addedMs = (machine: SimMachine): number =>
      (machine === this.#distant ? 60 : 0) + (machine === this.#victim ? this.#extraMs : 0)
    for (const from of machines) {
      for (const to of machines.filter(to => to !== from)) {
        this.#cluster.slow(from, to, 1 + (sharedMs + addedMs(from) + addedMs(to)) / 2 / ONE_WAY_MS)
      }
    }
  }

  #pass (ms: number): Promise<boolean> { return this.#cluster.run(() => false, ms) }

  /** Polls, because `stats()` is too slow to call after each event. */
  async #until (isDone: () => boolean, ms: number): Promise<boolean> {
    for (let leftMs = ms; leftMs > 0 && !isDone(); leftMs -= 100) await this.#pass(100)
    return isDone()
  }
}
