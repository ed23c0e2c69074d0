import type { Client } from '../../../lib/add-ons/client/index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import type { World } from '../../../lib/tools/sim/world.ts'
import type { LogEntry, Operation, Outcome, Read } from '../../support/check/history.ts'
import type { Claims, Followed } from '../checkers/client-claims.ts'
import { COUNTER, judgeClaims, ORDERED, REGISTERS } from '../checkers/client-claims.ts'
import type { SimClient } from './client-sockets.ts'

/** A client has so many keys for its ordered puts, and calls at most so many of them at once. */
const BURST = 6
const registers = { gte: 'r', lt: 's' }
/** No fault of the simulator explains these. */
const forbidden = new Set<unknown>([undefined, 'LEVEL_INTERNAL', 'LEVEL_PROTOCOL', 'LEVEL_UNAUTHORIZED', 'LEVEL_WITHDRAWN'])

/** What a call adds to the history, without the fields that all operations have. */
type Body<Of = Operation> = Of extends Operation ? Omit<Of, 'id' | 'client' | 'node' | 'invoked' | 'completed' | 'outcome'> : never

/** What each client does at the same time: reads and writes of shared keys, ordered puts, increments, and a feed. */
export class ClientWorkload {
  readonly problems: string[] = []
  readonly claims: Claims = { history: [], puts: [], increments: [], feeds: [] }
  /** The paths of the client that the calls are known to have taken. */
  readonly reached = new Set<string>()
  readonly #world: World
  readonly #random: Random
  readonly #thinkMs: number
  /** The callers that have not ended. */
  readonly #callers = new Set<{ readonly client: SimClient, readonly what: string }>()
  /** Whether the nodes have explicit snapshots. Without them, they refuse those of a client. */
  hasSnapshots = true
  #lastId = 0
  #isActive = true

  constructor (world: World, thinkMs: number) {
    this.#world = world
    this.#random = world.random.fork()
    this.#thinkMs = thinkMs
  }

  get busy (): string[] {
    return [...this.#callers].filter(({ client }) => client.process.alive).map(({ client, what }) => `${what} of ${client.name}`)
  }

  stop (): void { this.#isActive = false }

  judge (log: readonly LogEntry[]): string[] { return judgeClaims(this.claims, log) }

  follow (client: SimClient): void {
    const followed: Followed = { client: client.name, process: client.process, items: [] }
    this.claims.feeds.push(followed)
    const read = async (): Promise<void> => {
      for await (const item of client.db.changes(ORDERED)) followed.items.push(item)
      throw new Error('it has ended')
    }
    read().catch((error: Error) => { this.problems.push(`the feed of ${client.name}: ${error.stack}`) })
  }

  add (client: SimClient): void {
    let count = 0
    void this.repeat(client, 'registers', () => this.#useRegisters(client))
    void this.repeat(client, 'ordered puts', () =>
      Promise.all(Array.from({ length: 1 + this.#random.below(BURST) }, async (_, i) => {
        const number = ++count
        const put = { client: client.name, value: `${client.name}:${number}`, number, outcome: 'unknown' as Outcome }
        this.claims.puts.push(put)
        put.outcome = await this.outcomeOf(client, client.db.put(`${ORDERED.gte}/${client.name}/${i}`, put.value), true)
      })))
    for (let i = 0; i < 2; i++) void this.repeat(client, 'increments', () => this.#increment(client))
  }

  protected async repeat (client: SimClient, what: string, step: () => Promise<unknown>): Promise<void> {
    const caller = { client, what }
    this.#callers.add(caller)
    while (this.#isActive) {
      await step()
      await new Promise<void>(resolve => { client.process.setTimer(resolve, this.#random.skewed(0.1, this.#thinkMs)) })
    }
    this.#callers.delete(caller)
  }

  async #increment (client: SimClient): Promise<void> {
    const { db } = client
    const increment = { invoked: this.#world.stamp(), completed: Infinity, sum: 0, outcome: 'unknown' as Outcome }
    this.claims.increments.push(increment)
    const call = this.#random.chance(0.5)
      ? db.increment(COUNTER)
      : db.transaction(async tx => {
        const sum = Number(await tx.get(COUNTER) ?? 0) + 1
        tx.put(COUNTER, String(sum))
        return sum
      })
    increment.outcome = await this.outcomeOf(client, call.then(sum => { increment.sum = sum }), true)
    increment.completed = this.#world.stamp()
  }

  async #useRegisters (client: SimClient): Promise<void> {
    const id = ++this.#lastId
    const recorded = { id, client: client.name, node: 'any', invoked: this.#world.stamp(), completed: Infinity, outcome: 'unknown' as Outcome }
    const [body, call] = this.#drawCall(client.db, `v${id}`, { ...recorded, outcome: 'ok' })
    const isWrite = ['put', 'del', 'batch'].includes(body.kind)
    // If its process is killed, the operation stays as it is now.
    const operation = Object.assign(body, recorded, { outcome: isWrite ? 'unknown' : 'aborted' }) as Operation
    this.claims.history.push(operation)
    operation.outcome = await this.outcomeOf(client, call(), isWrite)
    operation.completed = this.#world.stamp()
  }

  /** An operation, and the call that performs it and fills in its result. */
  #drawCall (db: Client, value: string, inner: Omit<Read, keyof Body<Read>>): [Body, () => Promise<unknown>] {
    const random = this.#random
    const [key, other] = [random.pick(REGISTERS), random.pick(REGISTERS)]
    const changes = [...new Set([key, other])].map(key => ({ key, value }))
    const get = async (from: Pick<Client, 'get'>, key: string, options = {}): Promise<Read> =>
      ({ ...inner, kind: 'get', key, result: await from.get(key, options) ?? null })
    const of = <Kind extends Body>(body: Kind, call: () => Promise<Partial<Kind> | void>): [Body, () => Promise<unknown>] =>
      [body, async () => Object.assign(body, await call())]

    const drawn = random.below(11)
    switch (drawn === 7 && !this.hasSnapshots ? 5 : drawn) {
      case 0: return of({ kind: 'put', key, value }, () => db.put(key, value))
      case 1: return of({ kind: 'put', key, value }, () => db.put(key, value, { idempotencyKey: value } as object))
      case 2: return of({ kind: 'del', key }, () => db.del(key))
      case 3: return of({ kind: 'batch', changes }, () => db.batch(changes.map(change => ({ type: 'put', ...change }))))
      case 4: return of<Body<Read>>({ kind: 'get', key }, async () => ({ result: await db.get(key) ?? null }))
      case 5: return of<Body<Read>>({ kind: 'has', keys: REGISTERS }, async () => ({ result: await db.hasMany([...REGISTERS]) }))
      case 6: return of<Body<Read>>({ kind: 'range', range: registers }, async () => ({ result: await db.iterator(registers).all() }))
      case 7: return of<Body<Read>>({ kind: 'view', reads: [] }, async () => {
        const snapshot = db.snapshot()
        try {
          return { reads: [await get(db, key, { snapshot }), await get(db, other, { snapshot })] }
        } finally {
          await snapshot.close()
        }
      })
      case 8: return of<Body<Read>>({ kind: 'view', reads: [] }, () =>
        db.transaction(async tx => ({ reads: [await get(tx as never, key), await get(tx as never, other)] })))
      default: {
        const body = { kind: 'batch' as const, changes, reads: [] as Read[] }
        const options = random.chance(0.3) ? { idempotencyKey: value } : {}
        const scans = random.chance(0.3)
        return of(body, () => db.transaction(async tx => {
          const reads: Read[] = scans
            ? [{ ...inner, kind: 'range', range: registers, result: await tx.iterator(registers).all() }]
            : [await get(tx as never, key), await get(tx as never, random.pick(REGISTERS))]
          // Only the last run can commit.
          body.reads = reads
          for (const change of changes) tx.put(change.key, change.value)
        }, options))
      }
    }
  }

  protected async outcomeOf ({ name }: SimClient, call: Promise<unknown>, isWrite: boolean): Promise<Outcome> {
    try {
      await call
      return 'ok'
    } catch (error) {
      const { code, outcome, stack, message } = error as Error & { code?: string, outcome?: Outcome }
      this.#world.say(`${name} gets ${code}, ${outcome}: ${message}`)
      if (forbidden.has(code)) this.problems.push(`${name} gets ${code}: ${stack}`)
      else if (isWrite && outcome === undefined) this.problems.push(`a write of ${name} rejects with ${code} and no outcome: ${stack}`)
      return isWrite ? outcome ?? 'unknown' : 'aborted'
    }
  }
}
