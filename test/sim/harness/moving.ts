/** One seeded run of a cluster whose machines change their addresses, under a DNS server that is not to be trusted. */
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import type { Random, SimMachine } from '../../../lib/tools/sim/index.ts'
import { seededStore } from './seeded-store.ts'

const DIALLED_MAX = 64
/** From the last fault until all are connected: a slow lookup, the next one, and a recheck of an address. */
const CONNECTED_MS = 90_000
/** From then until dead addresses are given up: the rest of a slow lookup, the next one, and `failAfter` attempts. */
const GIVEN_UP_MS = 65_000

/**
 * How nodes are told of each other. `list`: the first addresses of all founders. `hub`: the address of a.
 * `dns`, `srv`: one name for all.
 */
const layouts = ['list', 'hub', 'dns', 'srv'] as const
const dnsStates = ['current', 'stale', 'empty', 'failing', 'partial', 'flooded', 'slow'] as const

export class MovingRun {
  readonly cluster: SimCluster
  readonly #random: Random
  readonly #layout: typeof layouts[number]
  /** Each machine has a name in the DNS that follows it, and gives that as its `host`. */
  readonly #hasHostNames: boolean
  /** Machine a never moves. Without it, only a working DNS can bring the nodes together. */
  readonly #hasAnchor: boolean
  /** The machines that have to be connected in the end. */
  #nodes: SimMachine[]
  /** Addresses that machines have left. */
  readonly #vacant: string[] = []
  #dns: typeof dnsStates[number] = 'current'
  #serial = 0

  constructor (seed: number) {
    this.cluster = new SimCluster({ seed, disk: seededStore(seed), replicator: { minConsensus: 1, failAfter: 4 } })
    this.#random = this.cluster.world.random.fork()
    this.#layout = layouts[seed % layouts.length] as typeof layouts[number]
    this.#hasHostNames = this.#usesDns && this.#random.chance(0.4)
    this.#hasAnchor = !this.#usesDns || this.#random.chance(0.5)
    this.#nodes = [...this.cluster.machines]
    for (const machine of this.#nodes) {
      if (this.#layout !== 'list' && (this.#usesDns || machine.name !== 'a')) this.#configure(machine)
      if (this.#usesDns) machine.options = { ...machine.options, founders: 3 }
    }
  }

  /** Throws if the cluster does not do what it should. */
  async run (): Promise<void> {
    this.cluster.start()
    this.#publish()
    await this.#connected('at first')
    if (this.#random.chance(0.5)) this.#add({ role: 'observer' })
    await this.#connected('with all machines')
    await this.#pass(1000)

    for (let faults = 3 + this.#random.below(8); faults > 0; faults--) {
      await this.#fault()
      await this.#pass(this.#random.skewed(0, 20_000))
    }

    this.cluster.heal()
    // The nodes remember the anchor, so they need no DNS.
    const isDnsOptional = this.#hasAnchor && !this.#hasHostNames
    this.#dns = isDnsOptional ? this.#random.pick(['current', 'empty', 'failing'] as const) : 'current'
    for (const machine of this.#nodes) machine.start()
    this.#publish()
    await this.#connected('after the faults')
    await this.#changeNodes()
    await this.cluster.until(this.cluster.machine('a').db.put('key', 'value'))

    await this.#eventually(GIVEN_UP_MS, machine => {
      const unnamed = this.cluster.fabric.dialledBy(machine.name).filter(host => !this.#isNamed(machine, host))
      return unnamed.length === 0 ? null : `${machine.name} still dials ${unnamed.join(', ')}`
    })
  }

  get #usesDns (): boolean {
    return this.#layout === 'dns' || this.#layout === 'srv'
  }

  async #fault (): Promise<void> {
    const random = this.#random
    const [one, other] = [random.pick(this.#nodes), random.pick(this.#nodes)]
    await random.pick<() => unknown>([
      async () => { await this.#move([one]) },
      async () => { await this.#move([one]) },
      async () => { await this.#move(this.#nodes.filter(() => random.chance(0.7))) },
      () => { one.up ? one.kill() : one.start() },
      () => { this.cluster.reset(one, other) },
      () => { if (one !== other) this.cluster.cut(one, other) },
      () => { this.cluster.heal() },
      () => { this.#dns = random.pick(dnsStates) },
      () => { this.#dns = random.pick(dnsStates) }
    ])()
    this.#publish()
  }

  /** They come back at new addresses, or at those that they or others have left. */
  async #move (machines: SimMachine[]): Promise<void> {
    const moving = machines.filter(({ name }) => !this.#hasAnchor || name !== 'a')
    for (const machine of moving) {
      machine.kill()
      this.#vacant.push(machine.address)
    }
    await this.#pass(this.#random.skewed(0, 10_000))
    for (const machine of moving) {
      machine.address = this.#random.chance(0.5) ? this.#takeVacant() : this.#newAddress()
      machine.start()
    }
  }

  /** In a healthy cluster, nodes come and go, also at addresses where others were. */
  async #changeNodes (): Promise<void> {
    const listed = this.#vacant.find(address => this.cluster.machine('a').peers.includes(address))
    if (listed !== undefined) {
      // It knows nobody, so it has to be dialled.
      this.#vacant.splice(this.#vacant.indexOf(listed), 1)
      const observer = this.cluster.addMachine('waiting', [], { role: 'observer' })
      observer.address = listed
      observer.start()
      this.#nodes.push(observer)
      await this.#connected('with an observer at a listed address')
    }
    if (this.#random.chance(0.5) && (this.#dns === 'current' || !this.#usesDns)) {
      this.#add({})
      await this.#connected('with a new member')
      const leaving = this.cluster.machine(this.#random.pick(['b', 'c']))
      await this.cluster.until(leaving.leave())
      leaving.kill()
      this.#nodes = this.#nodes.filter(machine => machine !== leaving)
      this.#vacant.push(leaving.address)
      this.#publish()
      await this.#connected('without an old member')
    }
    if (this.#vacant.length > 0 && this.#random.chance(0.3)) {
      const foreign = this.cluster.addMachine('foreign', [], { minConsensus: 0 })
      foreign.start()
      await this.cluster.until(foreign.db.put('cluster', 'another'))
      foreign.kill()
      foreign.address = this.#takeVacant()
      foreign.start()
    }
  }

  #add (options: SimMachine['options']): void {
    const machine = this.cluster.addMachine(`n${++this.#serial}`, [], options)
    machine.address = this.#vacant.length > 0 ? this.#takeVacant() : this.#newAddress()
    this.#configure(machine)
    this.#nodes.push(machine)
    machine.start()
    this.#publish()
  }

  #configure (machine: SimMachine): void {
    machine.peers = this.#usesDns ? [] : ['a']
    if (this.#usesDns) machine.discovery = [this.#layout === 'dns' ? { dns: 'db', port: 1 } : { srv: 'db' }]
    if (this.#hasHostNames) machine.host = `${machine.name}.db`
  }

  #newAddress (): string {
    return `ip${++this.#serial}`
  }

  #takeVacant (): string {
    return this.#vacant.splice(this.#random.below(this.#vacant.length), 1)[0] as string
  }

  /** Brings the DNS up to date, as far as its state allows. */
  #publish (): void {
    const { dns, world } = this.cluster
    world.say(`the DNS is ${this.#dns}`)
    dns.delayMs = this.#dns === 'slow' ? 20_000 : 1
    if (this.#dns === 'stale') return
    const publish = (name: string, machines: SimMachine[], dead: string[]): void => {
      const listed = machines.filter(({ up }) => up && this.#dns !== 'empty' && (this.#dns !== 'partial' || this.#random.chance(0.5)))
      dns.records.set(name, this.#dns === 'failing' ? new Error('ESERVFAIL') : [...dead, ...listed.map(({ address }) => address)])
    }
    publish('db', this.#nodes, Array.from({ length: this.#dns === 'flooded' ? DIALLED_MAX + 6 : 0 }, () => this.#newAddress()))
    for (const machine of this.cluster.machines) publish(`${machine.name}.db`, [machine], [])
  }

  /** A name that fails keeps its last answer, which the test does not know: then any address may be in it. */
  #isNamed (machine: SimMachine, host: string): boolean {
    if (machine.peers.includes(host) || (this.#usesDns && this.#dns === 'failing')) return true
    return this.#nodes.some(({ name }) => name === this.cluster.fabric.machineAt(host))
  }

  async #connected (when: string): Promise<void> {
    const isObserver = ({ options }: SimMachine): boolean => options.role === 'observer'
    const lacks = (machine: SimMachine): string[] => {
      const { peers } = machine.replicator.stats()
      const needed = this.#nodes.filter(other => other !== machine && !isObserver(other))
      return needed.map(({ name }) => name).filter(name => !peers.some(peer => peer.name === name && peer.connected))
    }
    await this.#eventually(CONNECTED_MS, machine => {
      const [{ status }, absent] = [machine.replicator, lacks(machine)]
      return status === 'ready' && absent.length === 0 ? null : `${when}, ${machine.name} is ${status} and lacks [${absent.join(', ')}]`
    })
  }

  /** Runs until no node has a problem. */
  async #eventually (limitMs: number, problemOf: (machine: SimMachine) => string | null): Promise<void> {
    const deadline = this.cluster.world.now + limitMs
    for (;;) {
      await this.#pass(500)
      const problem = this.#nodes.map(problemOf).find(found => found !== null)
      if (problem === undefined) return
      if (this.cluster.world.now > deadline) throw new Error(problem)
    }
  }

  async #pass (ms: number): Promise<void> {
    const { fabric, world } = this.cluster
    const isOverfull = (): boolean => world.events % 16 === 0 && this.#nodes.some(({ name }) => fabric.dialledBy(name).length > DIALLED_MAX)
    if (await this.cluster.run(isOverfull, ms)) throw new Error(`a node dials more than ${DIALLED_MAX} addresses`)
  }
}
