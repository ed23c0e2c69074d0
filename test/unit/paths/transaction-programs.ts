/**
 * Generates the programs of `transactions.test.ts`. A program is a list of transaction functions, and a function is a
 * list of steps. A step is JavaScript text, so that a failure can quote it. `transaction-steps.ts` runs it.
 */
import { Random } from '../../../lib/tools/sim/random.ts'

/** When the function waits for a call: at once, before it returns, or never. */
export type Wait = 'now' | 'later' | 'never'

export interface Step {
  /** The object and its method, such as `tx.get`. */
  readonly method: string
  /** An expression. `i` numbers the calls of the step. */
  readonly code: string
  /** How many calls are made at once. */
  readonly calls: number
  readonly wait: Wait
  /** A table or queue does not order it among its concurrent calls, so it waits for those of earlier steps. */
  readonly isUnordered: boolean
  /** The function goes on after an error of this step. */
  readonly isCaught: boolean
}

export interface Program {
  readonly seed: number
  /** It has only the calls of a mutator's own `tx`. */
  readonly fitsMutator: boolean
  /** A listener changes how a client writes, so some programs have none. */
  readonly hasListener: boolean
  /** Its last committed function puts keys with and without `ephemeral`. */
  readonly hasEphemeralKeys?: boolean
  readonly functions: ReadonlyArray<readonly Step[]>
}

interface Call {
  readonly method: string
  readonly code: () => string
  /** The waits with which its result does not depend on timing. */
  readonly waits: readonly Wait[]
  readonly isUnordered?: boolean
  /** Two of these at once would race, such as two reads of the iterator that the function keeps. */
  readonly isSingle?: boolean
  /** Nobody closes its iterator. */
  readonly leavesOpen?: boolean
}

export const HOUR = 3_600_000
export const KEYS = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5']
/** More than any limit that a path has for the calls or iterators of one caller. */
export const THOUSANDS = 2000

const ANY: readonly Wait[] = ['now', 'now', 'now', 'later', 'never']
const AWAITED: readonly Wait[] = ['now', 'now', 'later']
const RANGES = ['iterator', 'keys', 'values']

export function generate (seed: number): Program {
  return new Generator(seed).program()
}

class Generator {
  readonly #seed: number
  readonly #random: Random
  readonly #fitsMutator: boolean
  /** The options that name the database of the current function. */
  #place = '...data'
  /** The calls of the current step name different keys. */
  #isSpread = false
  #values = 0

  constructor (seed: number) {
    this.#seed = seed
    this.#random = new Random(seed).fork()
    this.#fitsMutator = seed % 4 === 0
  }

  program (): Program {
    const random = this.#random
    const [keys, rows, jobs] = [this.#keyCalls(), this.#tableCalls(), this.#queueCalls()]
    const subjects = this.#fitsMutator ? [this.#mutatorCalls()] : [keys, keys, rows, jobs, [...keys, ...rows, ...jobs]]
    const functions = Array.from({ length: 10 }, () => this.#function(random.pick(subjects)))
    // This comes last, because what it writes would slow down all that follows.
    const many = (this.#fitsMutator ? subjects : [keys, rows, jobs]).flat()
      .filter(call => this.#seed % 12 === 6 ? call.leavesOpen : call.isSingle !== true)
    if (this.#seed % 3 === 0) functions.push([this.#step(random.pick(many), THOUSANDS)])
    return { seed: this.#seed, fitsMutator: this.#fitsMutator, hasListener: random.chance(0.75), functions }
  }

  #function (calls: readonly Call[]): Step[] {
    this.#place = this.#fitsMutator ? '...data' : this.#pick('...data', '...data', '...root', '...opening()')
    const steps = Array.from({ length: this.#pick(1, 2, 3, 5, 9) }, () => {
      const call = this.#random.pick(calls)
      return this.#step(call, call.isSingle === true ? 1 : this.#pick(1, 1, 1, 1, 1, 1, 3, 3, 20))
    })
    if (this.#random.chance(0.1)) {
      steps.push({ method: 'mutator.reject', code: 'reject("no")', calls: 1, wait: 'now', isUnordered: false, isCaught: false })
    }
    return steps
  }

  #step ({ method, code, waits, isUnordered = false }: Call, calls: number): Step {
    this.#isSpread = calls > 1 && this.#random.chance(0.7)
    return { method, code: code(), calls, wait: this.#random.pick(waits), isUnordered, isCaught: this.#random.chance(0.8) }
  }

  #keyCalls (): Call[] {
    const call = (name: string, args: () => string, rest = ''): Call =>
      ({ method: `tx.${name}`, code: () => `tx.${name}(${args()})${rest}`, waits: ANY })
    const kept = (name: string, code: () => string): Call => ({ method: `iterator.${name}`, code, waits: ['now'], isSingle: true })
    const operation = (): string => this.#pick(
      `{ type: "put", key: ${this.#key()}, value: ${this.#value()} }`, `{ type: "del", key: ${this.#key()} }`
    )
    const put = call('put', () => `${this.#key()}, ${this.#value()}, ${this.#options(this.#condition(), this.#ttl())}`)
    const iterator = (): string => `(kept.iterator ??= tx.${this.#random.pick(RANGES)}(${this.#range()}))`
    return [
      put, put, put,
      call('get', () => `${this.#key()}, ${this.#options(this.#encoding())}`),
      call('getMany', () => `[${this.#key()}, ${this.#key()}], ${this.#options(this.#encoding())}`),
      call('has', () => `${this.#key()}, ${this.#options()}`),
      call('hasMany', () => `[${this.#key()}, ${this.#key()}], ${this.#options()}`),
      call('timeLeft', () => `${this.#key()}, ${this.#options()}`, '.then(hours)'),
      call('del', () => `${this.#key()}, ${this.#options(this.#condition())}`),
      call('batch', () => `[${operation()}, ${operation()}, ${operation()}], ${this.#options(this.#ttl())}`),
      call('clear', () => this.#range()),
      ...RANGES.map(name => call(name, () => this.#range(), '.all()')),
      ...RANGES.map(name => ({ ...call(name, () => this.#range(), `.${this.#pick('next()', 'nextv(1)')}`), leavesOpen: true })),
      kept('next', () => `${iterator()}.next()`),
      kept('nextv', () => `take(${iterator()}, ${this.#pick(1, 2, 100)})`),
      kept('all', () => `${iterator()}.all()`),
      kept('seek', () => `(${iterator()}.seek(${this.#key()}), kept.iterator.next())`),
      kept('close', () => `${iterator()}.close()`)
    ]
  }

  /** The writes of a mutator return nothing, so nobody waits for them. */
  #mutatorCalls (): Call[] {
    const put: Call = {
      method: 'mutator.put',
      code: () => `tx.put(${this.#key()}, ${this.#value()}, ${this.#options(this.#condition(), this.#ttl())})`,
      waits: ['never']
    }
    return [
      put, put, put,
      { method: 'mutator.del', code: () => `tx.del(${this.#key()}, ${this.#options(this.#condition())})`, waits: ['never'] },
      { method: 'mutator.get', code: () => `tx.get(${this.#key()}, ${this.#options(this.#encoding())})`, waits: ANY },
      ...RANGES.map((name): Call => ({
        method: `mutator.${name}`,
        code: () => this.#pick(`tx.${name}(${this.#range()}).all()`, `collect(tx.${name}(${this.#range()}), 2)`),
        waits: ANY
      }))
    ]
  }

  #tableCalls (): Call[] {
    const call = (name: string, args: () => string): Call =>
      ({ method: `table.${name}`, code: () => `rows.${name}(${args()})`, waits: AWAITED })
    const query = (name: string, code: (args: string) => string = args => `rows.${name}(${args})`): Call =>
      ({ method: `table.${name}`, code: () => code(this.#query()), waits: ['now', 'now', 'now', 'never'], isUnordered: true })
    const ttl = (): string => this.#pick('{ tx }', '{ tx }', `{ tx, ttlMs: ${HOUR} }`)
    const put = call('put', () => `${this.#row()}, ${ttl()}`)
    const bulk = this.#seed % 2 === 0 ? query('delMany') : query('updateMany', args => `rows.updateMany(${args}, row => { row.rank++ })`)
    return [
      put, put,
      call('insert', () => `${this.#row()}, ${ttl()}`),
      call('update', () => `${this.#id()}, row => { row.rank++ }, ${ttl()}`),
      call('upsert', () => {
        const id = this.#id()
        return `${id}, row => ({ ...${this.#row(id)}, rank: (row?.rank ?? 0) + 1 }), { tx }`
      }),
      call('del', () => `${this.#id()}, { tx }`),
      call('get', () => `${this.#id()}, { tx }`),
      call('getMany', () => `[${this.#id()}, ${this.#id()}], { tx }`),
      { ...call('getBy', () => `"byEmail", ${this.#email()}, { tx }`), waits: ['now'], isUnordered: true },
      { ...call('putMany', () => `[${this.#row()}, ${this.#row()}], { tx }`), waits: ['now'], isUnordered: true, isSingle: true },
      { ...bulk, waits: ['now'], isSingle: true },
      query('find'),
      query('count'),
      query('iterate', args => `collect(rows.iterate(${args}), 100)`),
      { ...query('iterate', args => `rows.iterate(${args}).next()`), leavesOpen: true }
    ]
  }

  #queueCalls (): Call[] {
    const call = (name: string, args: () => string, rest = ''): Call =>
      ({ method: `queue.${name}`, code: () => `jobs.${name}(${args()})${rest}`, waits: AWAITED })
    const id = (): string => this.#isSpread ? '"job" + i' : this.#pick('"job0"', '"job1"', '"dead0"', '"dead1"')
    const add = call('add', () => {
      const named = this.#pick('', `id: ${id()}`, `id: ${id()}`, `id: ${id()}, replace: true`)
      const rest = this.#pick('', '', `delayMs: ${HOUR}`, 'group: "g"', 'priority: 1')
      return `${++this.#values}, { ${['tx', named, rest].filter(Boolean).join(', ')} }`
    }, '.then(withoutKey)')
    return [
      add, add, add,
      ...['cancel', 'runNow', 'revive', 'deleteDead', 'unschedule'].map(name => call(name, () => `${id()}, { tx }`)),
      call('schedule', () => `${id()}, "0 0 29 2 *", ${++this.#values}, { tx }`),
      call('pause', () => '{ tx }'),
      call('resume', () => '{ tx }')
    ]
  }

  #key (): string {
    if (this.#random.chance(0.01)) return 'null'
    return this.#isSpread ? '"k" + i' : `"${this.#random.pick(KEYS)}"`
  }

  #value (): string {
    if (this.#random.chance(0.01)) return 'undefined'
    return this.#pick('"same"', `"v${++this.#values}"`, `"${++this.#values}" + i`, this.#isSpread ? '""' : '"x".repeat(9000)')
  }

  #options (...options: string[]): string { return `{ ${[this.#place, ...options].filter(Boolean).join(', ')} }` }
  #condition (): string { return this.#random.chance(0.15) ? this.#pick('ifAbsent: true', 'ifValue: "same"', 'ifValue: undefined') : '' }
  #ttl (): string { return this.#pick('', '', '', `ttlMs: ${HOUR}`, `ttlMs: ${2 * HOUR}`, 'keepTtl: true') }
  #encoding (): string { return this.#pick('', '', '', 'valueEncoding: "hex"', 'valueEncoding: "json"') }

  /** The root has other keys too, so a range has both bounds there. */
  #range (): string {
    const isOpen = this.#place !== '...root' && this.#random.chance(0.3)
    const lower = this.#isSpread ? 'gte: "k" + i' : this.#pick('gt: "k"', 'gte: "k1"', 'gt: "k2"')
    const bounds = isOpen ? '' : `${lower}, ${this.#pick('lt: "l"', 'lt: "l"', 'lte: "k4"', 'lt: "k2"')}`
    return this.#options(bounds, this.#pick('', '', 'reverse: true'), this.#pick('', '', '', 'limit: 2', 'limit: 1', 'limit: 0'))
  }

  #id (): string { return this.#isSpread ? 'i' : String(this.#random.below(4)) }
  #email (): string { return this.#isSpread ? '"e" + i' : `"e${this.#random.below(4)}"` }

  #row (id = this.#id()): string {
    const owner = this.#random.chance(0.04) ? '""' : this.#pick('"ann"', '"bob"')
    return `{ id: ${id}, owner: ${owner}, rank: ${this.#random.below(3)}${this.#pick('', `, email: ${this.#email()}`)} }`
  }

  #query (): string {
    const index = this.#pick('"primary", { tx', '"byOwner", { tx, eq: ["ann"]', '"byOwner", { tx, eq: ["bob"], gte: 1', '"byEmail", { tx')
    return `${index}${this.#pick('', '', ', limit: 2', ', filter: row => row.rank > 0')} }`
  }

  #pick<T> (...items: T[]): T { return this.#random.pick(items) }
}
