import type { Random } from '../../../lib/tools/sim/random.ts'
import type { Transaction } from '../../../lib/replicator/transactions/transaction.ts'
import type { Change, KeyRange, LogEntry, Read } from '../../support/check/history.ts'

/** What transactions keep begins with this, and is behind all that other clients write. */
const PRIVATE = 'x/'
const RUN = `${PRIVATE}run/`
const ACCOUNTS = 4
const CREDIT = 100
const DOCTORS = 3
const ROOMS = 2

/** The function says no: nothing is written. */
export class Declined extends Error {}

/** One run of a function, with what it has read and written. */
export class Errand {
  readonly reads: Read[] = []
  readonly changes: Change[] = []
  /** No other run writes it. */
  readonly mark: string
  readonly random: Random
  /** The keys that other clients write, too. */
  readonly keys: readonly string[]
  readonly #tx: Transaction<string, string>
  readonly #pause: (ms: number) => Promise<void>

  constructor (tx: Transaction<string, string>, mark: string, parts: { random: Random, keys: readonly string[], pause: (ms: number) => Promise<void> }) {
    this.#tx = tx
    this.mark = mark
    this.random = parts.random
    this.keys = parts.keys
    this.#pause = parts.pause
  }

  async get (key: string): Promise<string | null> {
    const result = await this.#tx.get(key) ?? null
    this.#note({ kind: 'get', key, result })
    return result
  }

  async getMany (keys: readonly string[]): Promise<Array<string | null>> {
    const result = (await this.#tx.getMany([...keys])).map(value => value ?? null)
    this.#note({ kind: 'getMany', keys, result })
    return result
  }

  async has (key: string): Promise<boolean> {
    const result = await this.#tx.has(key)
    this.#note({ kind: 'has', keys: [key], result: [result] })
    return result
  }

  /** With `limit`, the iterator is left there. */
  async range ({ limit, ...range }: KeyRange): Promise<Array<[string, string]>> {
    const iterator = this.#tx.iterator(range)
    const result = limit === undefined ? await iterator.all() : await iterator.nextv(limit)
    this.#note({ kind: 'range', range: limit === undefined ? range : { ...range, limit }, result })
    return result
  }

  /** Nobody waits for it. */
  write (key: string, value: string | null): void {
    this.changes.push({ key, value })
    void (value === null ? this.#tx.del(key) : this.#tx.put(key, value))
  }

  /** It takes its time. */
  async rest (): Promise<void> {
    if (this.random.chance(0.5)) await this.#pause(this.random.skewed(0.1, 100))
  }

  #note (read: object): void {
    this.reads.push({ id: 0, client: '', node: '', invoked: 0, completed: 0, outcome: 'ok', ...read } as Read)
  }
}

const errands: ReadonlyArray<(errand: Errand) => Promise<void>> = [transfer, transfer, audit, count, goHome, book, take, take, mix, mix, mix]

/** Does one of the things that transactions are for. `part`: what all keys begin with that can be read and written here. */
export async function run (errand: Errand, part: string): Promise<void> {
  await (part === '' ? errand.random.pick(errands) : mix)(errand)
  // Tells in the log which run it was.
  if (errand.changes.length > 0) errand.write(`${part}${RUN}${errand.mark}`, errand.mark)
}

/** Which runs are in the log there. */
export function runsIn ({ changes }: LogEntry): string[] {
  return changes.filter(({ key, value }) => value !== null && key.includes(RUN)).map(({ value }) => value as string)
}

/** As much of a range as others may clear. */
export function withoutPrivate (range: KeyRange): KeyRange {
  return range.lt !== undefined || range.lte !== undefined ? range : { ...range, lt: PRIVATE }
}

/** From one account to another. */
async function transfer (errand: Errand): Promise<void> {
  const { random } = errand
  const from = random.below(ACCOUNTS)
  const keys = [from, (from + 1 + random.below(ACCOUNTS - 1)) % ACCOUNTS].map(i => `${PRIVATE}account/${i}`) as [string, string]
  const [source, target] = (await errand.getMany(keys)).map(creditOf) as [number, number]
  await errand.rest()
  const amount = 1 + random.below(CREDIT)
  if (source < amount) throw new Declined()
  errand.write(keys[0], `${source - amount} ${errand.mark}`)
  errand.write(keys[1], `${target + amount} ${errand.mark}`)
}

function creditOf (value: string | null): number {
  return value === null ? CREDIT : parseInt(value)
}

/** Only reads. */
async function audit (errand: Errand): Promise<void> {
  await errand.range({ gte: `${PRIVATE}account/`, lt: `${PRIVATE}account0` })
  await errand.rest()
  await errand.get(`${PRIVATE}sum`)
}

async function count (errand: Errand): Promise<void> {
  const sum = await errand.get(`${PRIVATE}sum`)
  errand.write(`${PRIVATE}sum`, `${parseInt(sum ?? '0') + 1} ${errand.mark}`)
}

/** Unless nobody else were on call; or comes back. */
async function goHome (errand: Errand): Promise<void> {
  const me = `${PRIVATE}away/${errand.random.below(DOCTORS)}`
  const away = await errand.range({ gte: `${PRIVATE}away/`, lt: `${PRIVATE}away0` })
  await errand.rest()
  if (away.some(([key]) => key === me)) errand.write(me, null)
  else if (away.length === DOCTORS - 1) throw new Declined()
  else errand.write(me, errand.mark)
}

/** A room that nobody has: each booking has a key of its own. Or the one who has it leaves. */
async function book (errand: Errand): Promise<void> {
  const room = `${PRIVATE}room/${errand.random.below(ROOMS)}`
  const [booking] = await errand.range({ gte: `${room}/`, lt: `${room}0` })
  await errand.rest()
  if (booking === undefined) errand.write(`${room}/${errand.random.below(1000)}`, errand.mark)
  else errand.write(booking[0], null)
}

/** The first job of a queue, or adds one. */
async function take (errand: Errand): Promise<void> {
  if (errand.random.chance(0.4)) return errand.write(`${PRIVATE}job/${errand.mark}`, errand.mark)
  const [job] = await errand.range({ gte: `${PRIVATE}job/`, lt: `${PRIVATE}job0`, limit: 1 })
  if (job === undefined) throw new Declined()
  await errand.rest()
  errand.write(job[0], null)
  errand.write(`${PRIVATE}taken/${job[1]}`, errand.mark)
}

/** Reads and writes anything that others write, too. */
async function mix (errand: Errand): Promise<void> {
  const { random, keys } = errand
  const key = (): string => random.pick(keys)
  for (let left = random.below(4); left > 0; left--) {
    const dice = random.next()
    if (dice < 0.4) await errand.get(key())
    else if (dice < 0.5) await errand.has(key())
    else if (dice < 0.7) await errand.getMany([...new Set([key(), key()])])
    else {
      const [gte, lt] = [key(), key()].sort() as [string, string]
      await errand.range({ gte, lt, ...random.chance(0.5) ? { limit: 1 + random.below(3) } : {}, ...random.chance(0.3) ? { reverse: true } : {} })
    }
    await errand.rest()
  }
  for (let left = random.below(4); left > 0; left--) errand.write(key(), random.chance(0.2) ? null : errand.mark)
}

/** What no transaction may ever bring about, whatever the others do. */
export function broken (log: readonly LogEntry[]): string[] {
  const state = new Map<string, string>()
  const under = (prefix: string): string[] => [...state].filter(([key]) => key.startsWith(PRIVATE + prefix)).map(([, value]) => value)
  const problems: string[] = []
  for (const { position, changes } of log) {
    const own = changes.filter(({ key }) => key.startsWith(PRIVATE))
    for (const { key, value } of own) {
      if (key.startsWith(`${PRIVATE}taken/`) && state.has(key)) problems.push(`${key} is taken by ${state.get(key)}, and at ${position} by ${value}`)
      if (value === null) state.delete(key)
      else state.set(key, value)
    }
    if (own.length === 0) continue
    const accounts = under('account/')
    const sum = accounts.reduce((sum, value) => sum + creditOf(value), (ACCOUNTS - accounts.length) * CREDIT)
    if (sum !== ACCOUNTS * CREDIT) problems.push(`at ${position}, all accounts have ${sum}`)
    if (under('away/').length === DOCTORS) problems.push(`at ${position}, nobody is on call`)
    for (let i = 0; i < ROOMS; i++) if (under(`room/${i}/`).length > 1) problems.push(`at ${position}, several have room ${i}`)
  }
  return problems.slice(0, 5).map(problem => `transactions: ${problem}`)
}
