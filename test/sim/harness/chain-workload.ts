import type { Transaction } from '../../../index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { ONCE } from '../../../lib/replicator/transactions/call.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import type { World } from '../../../lib/tools/sim/world.ts'
import type { LogEntry } from '../../support/check/history.ts'
import type { ListCall, RowCall } from '../checkers/chain-claims.ts'
import { HEAD, judgeList, judgeRows, LEDGER, TAIL, TAIL_LENGTH, versionOf } from '../checkers/chain-claims.ts'
import type { SimClient } from './client-sockets.ts'
import { ClientWorkload } from './client-workload.ts'

type Told = NonNullable<ListCall['told']>

const tailKey = (version: number): string => TAIL.gt + String(version).padStart(6, '0')

/**
 * Bursts of contending transactions, and of table writes. A round trip takes virtual time, so a read that takes none
 * was answered by the client itself. That shows which paths a run has reached.
 */
export class ChainWorkload extends ClientWorkload {
  readonly #world: World
  readonly #random: Random
  readonly #calls: ListCall[] = []
  readonly #rows: RowCall[] = []
  readonly #writtenAt = new Map<string | undefined, number>()

  constructor (world: World, thinkMs: number) {
    super(world, thinkMs)
    this.#world = world
    this.#random = world.random.fork()
  }

  override add (client: SimClient): void {
    const burst = (call: () => Promise<void>) => () => Promise.all(Array.from({ length: 2 + this.#random.below(6) }, call))
    for (let i = 0; i < 2; i++) void this.repeat(client, 'chains', burst(() => this.#useList(client)))
    this.#watchSharing(client)
    const users = table(client.db, 'users', { key: ['id'], indexes: { byEmail: { fields: ['email'], unique: true } } })
    void this.repeat(client, 'rows', burst(async () => {
      const row = { id: `row${this.#rows.length}`, email: `address${this.#rows.length - this.#random.below(2)}` }
      const call: RowCall = { ...row, outcome: 'unknown', isDuplicate: false }
      this.#rows.push(call)
      const written = this.#random.chance(0.5) ? users.insert(row) : users.put(row)
      written.catch(({ code }) => { call.isDuplicate = code === 'LEVEL_CONDITION_FAILED' })
      call.outcome = await this.outcomeOf(client, written, true)
      if (call.isDuplicate) this.reached.add('duplicate row')
    }))
  }

  override judge (log: readonly LogEntry[]): string[] {
    return [...judgeList(this.#calls, log), ...judgeRows(this.#rows, log)]
  }

  /** Only the writes of a table that share a transaction give it one attempt. */
  #watchSharing ({ db }: SimClient): void {
    const transaction = db.transaction.bind(db)
    Object.assign(db, {
      transaction: (fn: (tx: Transaction) => unknown, options: object = {}) => {
        const result = transaction(fn, options)
        if (ONCE in options) void result.then(() => 'ok', error => error.outcome).then(outcome => this.reached.add(`shared rows ${outcome}`))
        return result
      }
    })
  }

  async #useList (client: SimClient): Promise<void> {
    const random = this.#random
    const call: ListCall = { name: `${client.name}:${this.#calls.length}`, invoked: this.#world.stamp(), completed: Infinity, outcome: 'unknown' }
    this.#calls.push(call)
    const role = random.pick(['writer', 'writer', 'writer', 'writer', 'reader', 'thrower', 'aborter', 'sleeper'])
    const kinds = random.pick([['key'], ['range'], ['key', 'range', 'key']])
    const controller = new AbortController()
    let isChained = false
    const fn = async (tx: Transaction): Promise<Told> => {
      const reads = await this.#read(tx, kinds)
      const newest = reads[0]?.[0]
      isChained = this.#writtenAt.get(newest) === this.#world.now
      // Only a call whose first run writes enters a lane.
      const isFurther = tx.attempt > 1
      if (isFurther && role === 'reader') return { reads }
      const version = versionOf(newest) + 1
      const token = `${version} ${call.name}:${tx.attempt}`
      for (const key of [HEAD, tailKey(version), LEDGER + token]) void tx.put(key, token)
      void tx.del(tailKey(version - TAIL_LENGTH))
      if (isFurther && role === 'thrower') throw Object.assign(new Error('thrown'), { reads })
      if (isFurther && role === 'aborter') client.process.setTimer(() => { controller.abort() }, random.skewed(0.01, 20))
      if (isFurther && role === 'sleeper') await new Promise<void>(resolve => { client.process.setTimer(resolve, random.pick([5, 20, 80])) })
      this.#writtenAt.set(token, this.#world.now)
      return { reads, token }
    }
    // Only calls with about the same deadline share a chain.
    const timeoutMs = random.chance(0.4) ? random.pick([100, 400, 400, 2000]) : undefined
    const ended = client.db.transaction(fn, { timeoutMs, signal: controller.signal }).then(told => { call.told = told }, error => {
      if (error.reads === undefined) throw error
      call.told = { reads: error.reads }
    })
    call.outcome = await this.outcomeOf(client, ended, true)
    call.completed = this.#world.stamp()
    if (isChained) this.reached.add(`chained ${role} ${call.outcome}`)
  }

  async #read (tx: Transaction, kinds: readonly string[]): Promise<string[][]> {
    const reads: string[][] = []
    for (const kind of kinds) {
      const began = this.#world.now
      // A further run may want more entries than were prefetched.
      const limit = 1 + this.#random.below(TAIL_LENGTH)
      const read = kind === 'key' ? [await tx.get(HEAD)] : await tx.values({ ...TAIL, reverse: true, limit }).all()
      const isLocal = this.#world.now === began && this.#writtenAt.get(read[0]) !== began
      if (isLocal) this.reached.add(`${reads.length === 2 ? 'cached' : 'prefetched'} ${kind}`)
      reads.push(read.filter(token => token !== undefined))
    }
    return reads
  }
}
