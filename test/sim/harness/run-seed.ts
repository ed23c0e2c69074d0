import { Random } from '../../../lib/tools/sim/index.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import { acceptedKey, promiseKey } from '../../../lib/store/layout.ts'
import { clusterOf } from './cluster-of.ts'
import { Consumers } from './consumers.ts'
import { DurableVotes } from '../checkers/durable-votes.ts'
import { setFixedLimits, smallLimits } from './fixed-limits.ts'
import { Groups } from '../checkers/groups.ts'
import { ModelCheck } from '../checkers/model-check.ts'
import { Nemesis } from './nemesis.ts'
import { NodeErrors } from '../checkers/node-errors.ts'
import { appliedOn, OneOrder } from '../checkers/one-order.ts'
import { isObserver, Observers } from './observers.ts'
import { grow } from './old-cluster.ts'
import { leftOutMax, minConsensusOn, OptionMoves } from './option-moves.ts'
import { largeValue } from './large-value.ts'
import { LastChanges } from './last-changes.ts'
import { Operator } from './operator.ts'
import { idOf, Population } from './population.ts'
import { Progress } from '../checkers/progress.ts'
import type { SimResult } from './result.ts'
import { resultOf } from './result.ts'
import { runArchive } from './run-archive.ts'
import { runLocks } from './run-locks.ts'
import type { SimSettings } from './settings.ts'
import { manyStarts } from './many-starts.ts'
import { steadyTrouble } from '../checkers/steady-trouble.ts'
import { canGoOn } from './survivors.ts'
import { newRecords, recordsIn } from '../checkers/log-view.ts'
import { Transactions } from './transactions.ts'
import { Upgrades } from './upgrades.ts'
import { entriesOf, judge, strangeFiles, strangeWitness } from '../checkers/verdicts.ts'
import { Workload } from './workload.ts'

/** Where the transcript goes. */
type OnLine = ((line: string) => void) | null

const votes = [promiseKey, acceptedKey].map(toText)
const SAFETY_MS = 60_000
/** Many nodes that tick often, and clients that take their time, shall not make a seed dear. */
const SAFETY_EVENTS = 30_000

/** One run: a safety phase under faults, then everything is healed and progress is required, then the verdicts. */
export async function runSeed (settings: SimSettings, onLine: OnLine = null): Promise<SimResult> {
  // Half of the origins may own keys, and locks need one for each node.
  setFixedLimits(settings.smallLimits && settings.locks === 0 ? smallLimits : {})
  const cluster = clusterOf(settings)
  cluster.world.onLine = onLine
  const check = new ModelCheck(cluster)
  if (settings.epochs > 0) check.end('rewritten epochs')
  try {
    const result = await (settings.locks > 0 ? runLocks : settings.archive ? runArchive : runWorkload)(cluster, settings)
    const unmodelled = check.endedBy === null ? {} : { [check.endedBy]: 1 }
    return { ...result, problems: [...check.problems, ...result.problems], modelSteps: check.steps.counts, unmodelled }
  } finally {
    check.stop()
  }
}

async function runWorkload (cluster: SimCluster, settings: SimSettings): Promise<SimResult> {
  const run = new Run(cluster, settings)
  const problems = await run.play()
  const writes = run.workload.history.filter(operation => ['put', 'del', 'batch', 'clear'].includes(operation.kind))
  return {
    ...resultOf(settings, problems),
    operations: run.workload.history.length,
    observed: run.workload.observed.filter(({ kind }) => kind === 'read' || kind === 'sync').length,
    relayed: run.workload.relayed,
    outside: run.workload.refused,
    stale: run.observers.refused,
    committed: writes.filter(write => write.outcome === 'ok').length,
    unknown: writes.filter(write => write.outcome === 'unknown').length,
    transactions: run.transactions.counts,
    heard: run.consumers.heard,
    events: run.cluster.world.events,
    virtualMs: Math.round(run.cluster.world.now),
    faults: run.nemesis.injected,
    changes: run.operator.done,
    traceHash: run.cluster.world.traceHash
  }
}

class Run {
  readonly cluster: SimCluster
  readonly workload: Workload
  readonly transactions: Transactions
  readonly consumers: Consumers
  readonly nemesis: Nemesis
  readonly operator: Operator
  readonly observers: Observers
  readonly #population: Population
  readonly #settings: SimSettings
  readonly #groups = new Groups()
  readonly #order = new OneOrder(this.#groups, (machine, copied) => this.#hasInitial(machine, copied) ? this.#initial : new Map())
  readonly #votes: DurableVotes
  readonly #errors = new NodeErrors()
  /** What node a begins with. */
  readonly #initial: ReadonlyMap<string, string>
  readonly #moves: OptionMoves
  readonly #upgrades: Upgrades
  readonly #progress: Progress
  readonly #changes: LastChanges

  constructor (cluster: SimCluster, settings: SimSettings) {
    this.#settings = settings
    this.cluster = cluster
    const { machines } = cluster
    this.#moves = new OptionMoves(cluster, settings)
    this.#upgrades = new Upgrades(cluster, settings)
    const population = this.#population = new Population(cluster)
    this.workload = new Workload(cluster, settings)
    this.transactions = new Transactions(cluster, settings, this.workload)
    this.consumers = new Consumers(cluster, settings, this.workload)
    this.workload.othersOn = machine => this.transactions.pendingOn(machine)
    this.#votes = new DurableVotes(this.#groups, {
      others: (machine, invoked) => {
        // It asks for nothing: what is committed, all live members of some view have.
        if (isObserver(machine)) return population.leastLive(invoked)
        if (settings.changes === null) return minConsensusOn(machine, settings.nodes)
        return settings.changes.minConsensus ?? population.leastOthers(machine, invoked)
      },
      holders: (machine, invoked) => {
        const holders = settings.changes === null ? this.#founders : population.holdersSince(machine, invoked)
        return isObserver(machine) ? [...holders, machine] : holders
      }
    })
    this.nemesis = new Nemesis(cluster, settings, {
      onDown: (machine) => {
        this.workload.onDown(machine)
        this.transactions.onDown(machine)
        this.consumers.onDown(machine)
        this.#order.onDown(machine)
        this.operator.onDown(machine)
        this.#moves.onDown(machine)
      },
      onResume: (machine) => { this.workload.onResume(machine) }
    }, {
      get targets () {
        return settings.changes === null ? machines : population.those('in', 'back', 'stale', 'observer')
      },
      mayRun: machine => population.mayRun(machine),
      isBeyondRepair: machine => this.operator.isBeyondRepair(machine)
    })
    this.operator = new Operator(cluster, settings, {
      population,
      workload: this.workload,
      nemesis: this.nemesis,
      onAdded: (machine) => {
        this.#watch(machine)
        this.#upgrades.add(machine)
        this.workload.add(machine)
        this.transactions.add(machine)
      }
    })
    this.observers = new Observers(cluster, settings, { population, nemesis: this.nemesis })
    this.#progress = new Progress(cluster, settings, this.workload)
    this.#changes = new LastChanges(cluster, settings, {
      progress: this.#progress, population, operator: this.operator, observers: this.observers, nemesis: this.nemesis
    })
    this.#initial = new Map(settings.foundingData ? ['k0', 'k1', 'old'].map(key => [key, `founding.${key}`]) : [])
    for (const machine of machines) this.#watch(machine)
    if (settings.durability === 'memory') return
    this.workload.onAcknowledged = (...write) => { this.#votes.onAcknowledged(...write) }
  }

  async play (): Promise<string[]> {
    const { cluster, workload, nemesis } = this
    this.#bringData()
    const { epochs, seed } = this.#settings
    if (epochs > 0) await grow(cluster, this.#founders, nemesis, epochs, new Random(seed ^ 0xe90c))
    this.observers.start()
    cluster.start()
    workload.start()
    for (const machine of cluster.machines) this.transactions.add(machine)
    this.consumers.start()
    nemesis.start()
    this.operator.start()
    this.#upgrades.start(nemesis)
    this.#splitFounders()
    await cluster.run(() => workload.done || cluster.world.events > SAFETY_EVENTS, SAFETY_MS)

    cluster.world.say('the safety phase is over')
    workload.stop()
    this.transactions.stop()
    this.consumers.stop()
    this.observers.stop()
    this.#upgrades.stop()
    this.#progress.since = cluster.world.stamp()
    const problem = await this.#recover() ?? await this.#upgrade() ?? await this.#wear() ?? await this.#behindWalls() ?? await this.#tellAll()
    // Nobody waits for what is done with files in the background, nor for a view that begins now.
    await this.#progress.within(() => this.#judged.every(machine => strangeFiles(machine).length === 0 && rests(machine)))
    const watchers = [
      this.#order, this.#votes, this.#errors, nemesis, workload, this.transactions, this.consumers, this.#population, this.operator, this.observers, this.#upgrades
    ]
    return [...this.#judge(problem), ...watchers.flatMap(({ problems }) => problems)]
  }

  #judge (problem: string | null): string[] {
    const { history, observed } = this.workload
    const judged = this.#judged
    const members = this.#settings.changes === null ? [] : this.#population.members
    const problems = members.filter(machine => !judged.includes(machine)).flatMap(strangeWitness)
    if (this.#changes.isLost) return problems
    if (problem !== null) return [problem, ...problems]
    return [...judge(history, observed, judged, this.#initial, this.#order.log, this.transactions), ...this.consumers.judge(entriesOf(this.#order.log), this.#initial), ...problems]
  }

  /** The machines that hold the data in the end. */
  get #judged (): readonly SimMachine[] {
    return [...this.#holders, ...this.observers.machines]
  }

  /** The members that hold the data. */
  get #holders (): readonly SimMachine[] {
    return this.#settings.changes === null ? this.#founders : this.#population.holders
  }

  get #founders (): readonly SimMachine[] {
    return this.cluster.machines.filter(machine => !isObserver(machine))
  }

  #watch (machine: SimMachine): void {
    machine.disk.onBatch = (changes) => {
      this.#votes.onRecords(machine, recordsIn(changes))
      this.#order.onBatch(machine, changes)
      this.#upgrades.onBatch(machine, changes)
      this.#population.onBatch(machine, changes)
      if (!isObserver(machine) && changes.some(({ key }) => votes.includes(key))) this.nemesis.onVote()
    }
    const seen = new WeakMap<object, number>()
    machine.disk.files.onChange = () => {
      const records = newRecords(machine.disk, seen)
      this.#votes.onRecords(machine, records)
      this.#upgrades.onRecords(machine, records)
    }
    machine.disk.onForgotten = () => { this.#order.onDown(machine) }
    machine.disk.onReplace = () => {
      this.#order.onDown(machine)
      this.workload.onReplaced(machine)
    }
    machine.onView = (view) => {
      this.#population.onView(machine, view)
      const { id, slowMembers } = machine.replicator.stats()
      if (slowMembers.some(slow => slow.id === id && slow.learner)) this.nemesis.count('demotion')
    }
    this.#errors.watch(machine, this.#settings.changes !== null || (this.#settings.observers?.images ?? 0) > 0)
  }

  /** Some of them do not reach the others for so long that these may begin without them. */
  #splitFounders (): void {
    const { changes, seed } = this.#settings
    if (changes === null || changes.apartMs === 0) return
    const random = new Random(seed ^ 0xa9a7)
    const side = this.#founders.filter(() => random.chance(0.5))
    const others = this.#founders.filter(machine => !side.includes(machine))
    for (const machine of side) this.nemesis.wall(machine, others)
    this.cluster.world.schedule(changes.apartMs, 'the founders meet', () => {
      for (const machine of side) this.nemesis.raze(machine)
    })
  }

  /** Data that all founders hold alike do not go through the log; others do, but who brings them has them before. */
  #hasInitial ({ disk }: SimMachine, copied: boolean): boolean {
    const { seeder } = this.#population
    return seeder === null || (seeder === idOf(disk) && !copied)
  }

  #bringData (): void {
    const { disk } = this.cluster.machines[0] as SimMachine
    const text = new TextEncoder()
    const changes = [...this.#initial].map(([key, value]) => ({ key, value: text.encode(value) }))
    if (changes.length > 0) disk.sync(disk.write(changes))
  }

  /** All faults end, and progress is required. Returns what is wrong. */
  async #recover (): Promise<string | null> {
    if (this.#settings.changes !== null) return await this.#changes.check()
    const machines = this.#founders
    const leftOut = this.#chooseLeftOut()
    // The last faults restart machines, too: the rest must not ask for more members then than are left.
    this.#moves.rests = leftOut.length > 0
    this.nemesis.stop(leftOut)

    if (leftOut.length > 0) {
      const rest = machines.filter(machine => !leftOut.includes(machine))
      const problem = await this.#progress.check([...rest, ...this.observers.thatKnow(rest)])
      // The newest view may have been chosen in this very moment, with none of the rest in it.
      if (problem !== null && canGoOn(rest, machines)) {
        return `without ${leftOut.map(({ name }) => name).join(', ')}: ${problem}`
      }
      if (problem === null) await this.#progress.fillLog(rest)
      this.cluster.world.say('the rest comes back')
      this.nemesis.letIn()
    }
    this.#moves.rests = false
    return await this.#progressOfAll()
  }

  /** All is well, and all run the newest program in the end. */
  async #upgrade (): Promise<string | null> {
    if (this.#changes.isLost || this.#settings.upgrades === 0) return null
    const members = this.#settings.changes === null ? this.#founders : this.#population.members
    return await this.#upgrades.finish([...members, ...this.observers.machines], this.nemesis, this.#progress) ?? await this.#progressOfAll()
  }

  /** All is well; then comes what months bring. */
  async #wear (): Promise<string | null> {
    const { chronic, largeValue: isLarge, starts } = this.#settings
    const members = this.#holders
    const [machine] = members
    if (this.#changes.isLost || machine === undefined || (chronic === null && !isLarge && starts === 0)) return null
    const write = (on: SimMachine, bytes?: number): Promise<void> => this.#progress.write(on, bytes)
    const parts = { cluster: this.cluster, nemesis: this.nemesis, write }
    return await largeValue(members, this.#settings, parts) ??
      await steadyTrouble(members, this.#settings, parts) ??
      await manyStarts(machine, starts, parts) ??
      await this.#progressOfAll()
  }

  /** All is well, and the observers get on with a way to one member that does not lead. */
  async #behindWalls (): Promise<string | null> {
    if (this.#changes.isLost || !this.observers.wallIn(this.#holders)) return null
    this.cluster.world.say('observers are behind walls')
    this.#progress.since = this.cluster.world.stamp()
    const problem = await this.#progressOfAll()
    return problem === null ? null : `behind walls: ${problem}`
  }

  /** All is well, and whoever follows changes hears of all. */
  async #tellAll (): Promise<string | null> {
    return this.#changes.isLost ? null : await this.consumers.finish(entriesOf(this.#order.log), this.#progress)
  }

  #progressOfAll (): Promise<string | null> {
    return this.#settings.changes === null ? this.#progress.check(this.cluster.machines) : this.#changes.progressOfAll()
  }

  /** Machines without which the others have to go on; nobody, if they cannot be expected to. */
  #chooseLeftOut (): SimMachine[] {
    const machines = this.#founders
    const { leftOut, seed, durability } = this.#settings
    // After a crash, a log in memory proves nothing: the rest may have to wait for whoever has not crashed.
    if (durability === 'memory') return []
    const count = Math.min(leftOut, leftOutMax(machines))
    if (count <= 0) return []
    for (let i = 0; i < machines.length; i++) {
      const chosen = machines.filter((_, j) => (j + seed + i) % machines.length < count)
      // Nobody but a has the data that it brings along.
      if (this.#initial.size > 0 && chosen.includes(machines[0] as SimMachine)) continue
      if (canGoOn(machines.filter(machine => !chosen.includes(machine)), machines)) return chosen
    }
    return []
  }
}

/** All of its log is in the data, and these are no half of a copy, for which it has just begun to ask. */
function rests (machine: SimMachine): boolean {
  if (!machine.up) return true
  const { end, applied, sync } = machine.replicator.stats()
  // An observer follows the log for ever.
  return end === applied && end === appliedOn(machine) && (sync === null || sync.phase === 'log')
}
