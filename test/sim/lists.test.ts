/**
 * Lists on nodes with read caches and on clients, while their rows change and machines die. Each list has one writer,
 * which knows every state that it has had. A query must show a state that the list had during the call.
 */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { Table } from '../../lib/add-ons/table/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { searchSeeds } from '../support/tier.ts'
import { ClientSockets } from './harness/client-sockets.ts'

const LISTS = [0, 1]
const WRITES = 40
const IDS = 12
/** What a call may end with because of a fault. `ABANDONED`: its process has died. */
const FAULTS = new Set(['ABANDONED', 'LEVEL_TIMEOUT', 'LEVEL_CONFLICT', 'LEVEL_IN_DOUBT', 'LEVEL_SNAPSHOT_LOST', 'LEVEL_WITHDRAWN'])

interface Row {
  readonly list: number
  readonly id: number
  readonly at: number
  /** The number of the write. No index has it. */
  readonly version: number
}

interface History {
  /** Ends with the state that the write in flight makes, if there is one. */
  readonly states: Array<readonly Row[]>
  /** The index of the last acknowledged state. */
  acknowledged: number
}

interface Query {
  readonly index: 'primary' | 'byTime'
  readonly range: { eq: [number], gte?: number, lte?: number, filter?: (row: Row) => boolean }
  readonly reverse: boolean
  readonly limit: number
}

function select (rows: readonly Row[], { index, range: { gte = -1, lte = Infinity, filter }, reverse }: Query): Row[] {
  const termOf = (row: Row): number => index === 'primary' ? row.id : row.at
  const selected = rows.filter(row => gte <= termOf(row) && termOf(row) <= lte && filter?.(row) !== false)
  selected.sort((a, b) => termOf(a) - termOf(b) || a.id - b.id)
  return reverse ? selected.reverse() : selected
}

const placesOf = (rows: readonly Row[]): number[][] => rows.map(({ id, at }) => [id, at])

class Trial {
  readonly problems: string[] = []
  readonly #random: Random
  readonly #cluster: SimCluster
  readonly #sockets: ClientSockets
  readonly #histories: History[] = LISTS.map(() => ({ states: [[]], acknowledged: 0 }))
  readonly #tables = new WeakMap<object, Table>()
  /** The calls of a machine that dies never settle. */
  readonly #calls = new Map<(ending: object) => void, SimMachine>()
  #client: any
  #isWriting = true
  hits = 0

  constructor (seed: number) {
    const random = this.#random = new Random(seed)
    const cacheBytes = random.pick([2 ** 13, 2 ** 15, 2 ** 20])
    const replicator = { minConsensus: 1, writeTimeoutMs: 1500, readTimeoutMs: 1500, failureTimeoutMs: 500, cacheBytes }
    this.#cluster = new SimCluster({ seed, disk: { reorders: random.chance(0.5) }, replicator })
    this.#sockets = new ClientSockets(this.#cluster)
  }

  async run (): Promise<void> {
    const cluster = this.#cluster
    await cluster.start().run(() => cluster.ready)
    this.#client = this.#sockets.connect('x', { timeoutMs: 1500, failureTimeoutMs: 400 }).db
    await cluster.until(this.#tableOf(this.#client).ready())
    const writing = Promise.all(LISTS.map(list => this.#write(list))).finally(() => { this.#isWriting = false })
    await cluster.until(Promise.all([writing, this.#disturb(), this.#read(), this.#read(), this.#read()]), 600_000)
    await cluster.until(this.#client.close())
  }

  #pause (ms: number): Promise<void> {
    return new Promise(resolve => { this.#cluster.world.schedule(ms, 'pause', resolve) })
  }

  #tableOf (owner: any): Table {
    return this.#tables.getOrInsertComputed(owner, () =>
      table(owner, 'lists', { key: ['list', 'id'], indexes: { byTime: ['list', 'at'] } }) as Table)
  }

  /** Runs the call on a node or on the client. Resolves with false if a fault has ended it. */
  async #attempt (call: (lists: Table) => Promise<unknown>): Promise<boolean> {
    const machine = this.#random.pick([undefined, ...this.#cluster.machines.filter(({ up }) => up)])
    const { promise, resolve, reject } = Promise.withResolvers()
    if (machine !== undefined) this.#calls.set(reject, machine)
    call(this.#tableOf(machine?.replicator ?? this.#client)).then(resolve, reject)
    return await promise.finally(() => this.#calls.delete(reject)).then(() => true, error => {
      if (!FAULTS.has(error.code)) this.problems.push(error.stack)
      return false
    })
  }

  async #write (list: number): Promise<void> {
    const random = this.#random
    const history = this.#histories[list]!
    for (let version = 1; version <= WRITES && this.problems.length === 0; version++) {
      await this.#pause(random.below(60))
      const id = random.below(IDS)
      const rows = history.states.at(-1)!
      const old = rows.find(row => row.id === id)
      const at = random.pick([old?.at ?? 0, version, random.below(WRITES)])
      const row = random.chance(0.2) ? undefined : { list, id, at, version }
      history.states.push([...rows.filter(other => other !== old), ...row === undefined ? [] : [row]])
      // An earlier attempt has read the row, so it cannot commit after a later write of it.
      const write = (lists: Table) => row === undefined ? lists.del([list, id]) : lists.put(row)
      while (!await this.#attempt(write) && this.problems.length === 0) await this.#pause(50)
      history.acknowledged = version
    }
  }

  async #read (): Promise<void> {
    const random = this.#random
    while (this.#isWriting) {
      await this.#pause(random.below(25))
      const index = random.pick(['primary', 'byTime'] as const)
      const range: Query['range'] = { eq: [random.pick(LISTS)] }
      const most = index === 'primary' ? IDS : WRITES
      if (random.chance(0.4)) range.gte = random.below(most)
      // Often this is "up to now".
      if (random.chance(0.5)) range.lte = random.pick([random.below(most), this.#histories[0]!.acknowledged])
      if (random.chance(0.2)) range.filter = ({ id }) => id % 2 === 0
      await this.#attempt(lists => this.#check(lists, { index, range, reverse: random.chance(0.5), limit: random.pick([1, 3, 20]) }))
    }
  }

  async #check (lists: Table, query: Query): Promise<void> {
    const { index, range, reverse, limit } = query
    const history = this.#histories[range.eq[0]]!
    /** The list's states since this call. */
    const watch = (from = history.acknowledged) => () => history.states.slice(from)
    const compare = (what: string, rows: Row[], states: History['states'], expected: (state: readonly Row[]) => Row[]) => {
      // The rows may be newer than their entries, but each must be one that the list has had meanwhile.
      const hasPlaces = states.some(state => isDeepStrictEqual(placesOf(rows), placesOf(expected(state))))
      const isFresh = rows.every(row => states.flat().some(other => isDeepStrictEqual(row, other)))
      if (!hasPlaces || !isFresh) this.problems.push(`${what} of ${JSON.stringify(query)} gives ${JSON.stringify(rows)}`)
    }
    const states = watch()
    const kind = this.#random.pick(['find', 'find', 'iterate', 'count'])
    if (kind === 'count') {
      const count = await lists.count(index, range as never)
      if (!states().some(state => select(state, query).length === count)) this.problems.push(`${JSON.stringify(query)} counts ${count}`)
    } else if (kind === 'iterate') {
      const rows = await Array.fromAsync(lists.iterate(index, { ...range, reverse } as never))
      compare('iterate()', rows, states(), state => select(state, query))
    } else {
      const { rows, cursor } = await lists.find(index, { ...range, reverse, limit } as never)
      compare('a page', rows, states(), state => select(state, query).slice(0, limit))
      if (cursor === undefined) return
      const last = { ...rows.at(-1) }
      const later = watch()
      const next = await lists.find(index, { ...range, reverse, limit, after: cursor } as never)
      compare('the next page', next.rows, later(), state => {
        const all = select([...state.filter(({ id, at }) => id !== last.id || (index !== 'primary' && at !== last.at)), last], query)
        return all.slice(all.indexOf(last) + 1).slice(0, limit)
      })
    }
  }

  async #disturb (): Promise<void> {
    const [random, cluster] = [this.#random, this.#cluster]
    while (this.#isWriting) {
      await this.#pause(300 + random.below(900))
      const machine = random.pick(cluster.machines)
      this.hits += machine.replicator.stats().cache?.hits ?? 0
      const fault = random.pick(['kill', 'cutPower', 'cut'] as const)
      const others = cluster.machines.filter(other => other !== machine)
      if (fault === 'cut') for (const { name } of others) cluster.cut(machine.name, name)
      else machine[fault]()
      for (const [reject, owner] of this.#calls) if (!owner.up) reject({ code: 'ABANDONED' })
      await this.#pause(random.below(1200))
      cluster.heal()
      cluster.start()
      while (!cluster.ready) await this.#pause(50)
    }
  }
}

test('lists: each query shows a current state, through caches and faults', { timeout: 3_600_000 }, async t => {
  for (const seed of searchSeeds(6, 3)) {
    const trial = new Trial(seed)
    await trial.run()
    t.deepEqual(trial.problems.slice(0, 2), [], `seed ${seed}`)
    t.ok(trial.hits > 0, `seed ${seed}: ${trial.hits} hits`)
  }
})
