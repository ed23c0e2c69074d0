import type { Transaction } from '../../../index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import type { World } from '../../../lib/tools/sim/world.ts'
import type { LogEntry } from '../../support/check/history.ts'
import type { CellCall, CellRead, CellRecord } from '../checkers/cell-claims.ts'
import { judgeCells, RECORDS } from '../checkers/cell-claims.ts'
import type { SimClient } from './client-sockets.ts'
import { ClientWorkload } from './client-workload.ts'

const CELLS = 48
const cellAt = (number: number): string => `cell/${String(number).padStart(2, '0')}`

/** Bursts of transactions that read some cells and write others, so that some of each burst contend, and most do not. */
export class SharingWorkload extends ClientWorkload {
  readonly #world: World
  readonly #random: Random
  readonly #calls: CellCall[] = []

  constructor (world: World, thinkMs: number) {
    super(world, thinkMs)
    this.#world = world
    this.#random = world.random.fork()
  }

  override add (client: SimClient): void {
    const burst = () => Promise.all(Array.from({ length: 2 + this.#random.below(8) }, () => this.#call(client)))
    for (let i = 0; i < 2; i++) void this.repeat(client, 'bursts', burst)
  }

  override judge (log: readonly LogEntry[]): string[] {
    for (const { changes } of log) {
      const firstRuns = changes.filter(({ key }) => key.startsWith(RECORDS) && key.endsWith(':1'))
      if (firstRuns.length > 1) this.reached.add('shared commit')
    }
    return judgeCells(this.#calls, log)
  }

  async #call (client: SimClient): Promise<void> {
    const random = this.#random
    const call: CellCall = { name: `${client.name}/${this.#calls.length}`, invoked: this.#world.stamp(), completed: Infinity, outcome: 'unknown' }
    this.#calls.push(call)
    const role = random.pick(['writer', 'writer', 'writer', 'writer', 'reader', 'thrower', 'aborter', 'sleeper'])
    const controller = new AbortController()
    const [first, second, written] = [random.below(CELLS), random.below(CELLS), cellAt(random.below(CELLS))]
    const isRange = random.chance(0.4)
    const fn = async (tx: Transaction): Promise<NonNullable<CellCall['told']>> => {
      const reads = [await read(tx, first, isRange)]
      if (role === 'sleeper') await new Promise<void>(resolve => { client.process.setTimer(resolve, random.pick([5, 80])) })
      reads.push(await read(tx, second, false))
      if (role === 'reader') return { reads }
      const token = `${call.name}:${tx.attempt}`
      const record: CellRecord = { reads, writes: [[written, random.chance(0.3) ? null : token]] }
      for (const [key, value] of record.writes) void (value === null ? tx.del(key) : tx.put(key, value))
      void tx.put(RECORDS + token, JSON.stringify(record))
      if (role === 'thrower') throw Object.assign(new Error('thrown'), { reads })
      if (role === 'aborter') client.process.setTimer(() => { controller.abort() }, random.skewed(0.01, 20))
      return { reads, token }
    }
    const timeoutMs = random.chance(0.2) ? random.pick([100, 2000]) : undefined
    const ended = client.db.transaction(fn, { timeoutMs, signal: controller.signal }).then(told => { call.told = told }, error => {
      if (error.reads === undefined) throw error
      call.told = { reads: error.reads }
    })
    call.outcome = await this.outcomeOf(client, ended, true)
    call.completed = this.#world.stamp()
    this.reached.add(`${role} ${call.outcome}`)
  }
}

async function read (tx: Transaction, number: number, isRange: boolean): Promise<CellRead> {
  const range = { gte: cellAt(number), lte: cellAt(isRange ? number + 2 : number) }
  if (isRange) return { ...range, entries: await tx.iterator(range).all() }
  const value = await tx.get(range.gte)
  return { ...range, entries: value === undefined ? [] : [[range.gte, value]] }
}
