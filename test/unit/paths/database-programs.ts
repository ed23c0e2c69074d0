/**
 * Generates programs for a database. A step is one call, with the calls on the iterator, batch or snapshot that it
 * returns. The modes apply to every step alike: it may be repeated, be begun thousands of times at once, share its turn
 * with another step, and leave open what it has opened. Calls overlap only where abstract-level defines the result.
 */
import { Random } from '../../../lib/tools/sim/random.ts'

export interface Call {
  readonly method: string
  /** Source text. It may use the names of `database-runner.ts`, and `i`, the number of the repetition. */
  readonly args: string
}

export interface Step extends Call {
  /** The name of a database, or of something that an earlier step has kept. */
  readonly target: string
  /** The calls on what the step returns. */
  readonly calls: readonly Call[]
  /** The name under which later steps find what it returns. */
  readonly keptAs?: string
  readonly writes: boolean
  readonly mode: 'once' | 'repeated' | 'at once'
  readonly times: number
}

/** The steps of a turn begin together, in their order. The next turn begins when all have ended. */
export type Turn = readonly Step[]

const TURNS = 120
const TIMES = { once: 1, repeated: 1300, 'at once': 2000 }
/** More keys than one batch of `clear()`, or one read of an iterator, takes. */
const MANY_KEYS = 1200

const levels = ['db', 'sub', 'nested']
const keys = ['a', 'b', 'ba', 'c', 'é', '😀', 'k0100', 'k1100', '~'].map(key => `'${key}'`)
const listenerMethods = [
  'on', 'once', 'off', 'addListener', 'removeListener', 'prependListener', 'prependOnceListener'
]
const eventMethods = ['emit', 'listenerCount', 'listeners', 'rawListeners', 'removeAllListeners']

const call = (method: string, ...args: string[]): Call => ({ method, args: args.join(', ') })

function stepOf (target: string, first: Call, more: Partial<Step> = {}): Step {
  return { target, ...first, calls: [], writes: false, mode: 'once', times: 1, ...more }
}

export function describe ({ target, method, args, calls, keptAs, mode, times }: Step): string {
  const text = `${target}.${method}(${args})${calls.map(each => ` .${each.method}(${each.args})`).join('')}`
  return `${keptAs === undefined ? '' : `${keptAs} = `}${text}${mode === 'once' ? '' : `, ${times} times, ${mode}`}`
}

export function programOf (seed: number): Turn[] {
  return new Generator(seed).program()
}

class Generator {
  readonly #seed: number
  readonly #random: Random
  /** A program has either many keys or steps that run many times, because both together cost their product. */
  readonly #hasManyKeys: boolean
  /** The share of the iterators, batches and snapshots that the program closes. */
  readonly #closing: number
  readonly #kept = new Set<string>()
  readonly #decks = new Map<string, unknown[]>()

  constructor (seed: number) {
    this.#seed = seed
    this.#random = new Random(seed)
    this.#hasManyKeys = seed % 6 === 0
    this.#closing = seed % 2 === 0 ? 0.9 : 0.1
  }

  program (): Turn[] {
    const random = this.#random
    const turns: Turn[] = []
    // Consecutive seeds have each kind of step in each of these modes.
    const seed = this.#seed
    const kinds = [() => this.#write(), () => this.#snapshot(), () => this.#step(), () => this.#point(), () => this.#clear()]
    const crowds = this.#hasManyKeys ? [] : [() => this.#iterator(), kinds[seed % kinds.length]!]
    const modes = seed % 4 < 2 ? ['repeated', 'at once'] as const : ['at once', 'repeated'] as const
    const crowdsAt = crowds.map(() => random.below(TURNS))
    for (let at = 0; at < TURNS; at++) {
      if (this.#hasManyKeys && at % 40 === 0) turns.push([this.#fill()])
      for (const [index, make] of crowds.entries()) {
        if (crowdsAt[index] === at) turns.push([this.#crowd(make, modes[index]!)])
      }
      if (random.chance(0.015)) turns.push(...this.#reopening())
      else if (random.chance(0.04)) turns.push(...this.#readWhileClosing())
      else if (random.chance(0.2)) turns.push([random.chance(0.6) ? this.#read() : this.#write(), this.#write()])
      else turns.push([this.#step()])
      if (random.chance(0.3)) turns.push([this.#local()])
    }
    const contents = stepOf('db', call('iterator'), { calls: [call('all')] })
    return [...turns, [contents], [stepOf('db', call('close'))]]
  }

  /** Draws without putting back, so that a short program has all choices. */
  #draw<T> (deck: string, choices: readonly T[]): T {
    const left = this.#decks.get(deck) as T[] | undefined
    const cards = left === undefined || left.length === 0 ? [...choices] : left
    this.#decks.set(deck, cards)
    return cards.splice(this.#random.below(cards.length), 1)[0]!
  }

  #step (): Step {
    return this.#draw('step', [
      () => this.#write(), () => this.#write(), () => this.#clear(), () => this.#read(), () => this.#read(),
      () => this.#keep(), () => this.#useKept(), () => this.#useKept(), () => this.#local()
    ])()
  }

  #crowd (make: () => Step, mode: Step['mode']): Step {
    for (;;) {
      const step = make()
      // Which keys concurrent calls of `clear()` count for their limits is not defined.
      if (mode === 'at once' && step.method === 'clear' && step.args.includes('limit')) continue
      return { ...step, mode, times: TIMES[mode] }
    }
  }

  /** Closes a database while a call runs, uses it closed, and uses it while it opens. */
  #reopening (): Turn[] {
    const random = this.#random
    const level = this.#draw('reopening', ['db', 'sub'])
    const closing = [random.chance(0.5) ? this.#point() : this.#put(), stepOf(level, call('close'))]
    const whileClosed = [[this.#step()], [this.#step()]]
    this.#kept.clear()
    // `defer()` and `deferAsync()` are only for a database that is about to open.
    const opening = levels.map(each => [
      stepOf(each, call('open')),
      ...['defer', 'deferAsync'].filter(() => each === level).map(method => stepOf(each, call(method, 'listener'))),
      random.chance(0.5) ? this.#read(each) : this.#put(each)
    ])
    return [closing, ...whileClosed, ...opening]
  }

  /** Closes a snapshot in the turn of a read that uses it. */
  #readWhileClosing (): Turn[] {
    const turns = [[this.#snapshot()], [this.#write()]]
    this.#kept.delete('snapshot')
    return [...turns, [this.#point(this.#level(), '{ snapshot: kept.snapshot }'), stepOf('snapshot', call('close'))]]
  }

  #level (): string {
    return this.#random.pick(['db', ...levels])
  }

  /** No key is empty, because fake-indexeddb refuses that one. */
  #key (): string {
    return this.#random.chance(0.02) ? this.#random.pick(['null', 'undefined', '7']) : this.#random.pick(keys)
  }

  #value (): string {
    const random = this.#random
    if (random.chance(0.04)) return random.pick(['null', 'undefined', "''", "'no JSON'"])
    return random.chance(0.05) ? "'1'.repeat(9000)" : `String(${random.below(100)} + i)`
  }

  #some (make: () => string): string {
    return `[${Array.from({ length: this.#random.below(5) }, make).join(', ')}]`
  }

  /** Each option with a chance of a quarter. */
  #options (choices: Record<string, readonly unknown[]>): string {
    const chosen = Object.entries(choices).filter(([, values]) => values.length > 0 && this.#random.chance(0.25))
    return `{ ${chosen.map(([name, values]) => `${name}: ${String(this.#random.pick(values))}`).join(', ')} }`
  }

  #snapshots (): string[] {
    return this.#kept.has('snapshot') ? ['kept.snapshot'] : []
  }

  #range (): Record<string, readonly unknown[]> {
    const random = this.#random
    return {
      [random.pick(['gt', 'gte'])]: keys,
      [random.pick(['lt', 'lte'])]: keys,
      reverse: [true],
      limit: [0, 1, 3, 1100, -1, Infinity]
    }
  }

  #readOptions (more: Record<string, readonly unknown[]> = {}): string {
    const valueEncoding = ["'utf8'", "'buffer'", "'view'", "'json'", "'hex'"]
    return this.#options({ ...more, keyEncoding: ["'buffer'"], valueEncoding, snapshot: this.#snapshots() })
  }

  #fill (): Step {
    const operation = "{ type: 'put', key: 'k' + String(n).padStart(4, '0'), value: String(n) }"
    const operations = `Array.from({ length: ${MANY_KEYS} }, (_, n) => (${operation}))`
    return stepOf(this.#level(), call('batch', operations), { writes: true })
  }

  #put (level = this.#level()): Step {
    const options = this.#options({ valueEncoding: ["'json'", "'buffer'"] })
    return stepOf(level, call('put', this.#key(), this.#value(), options), { writes: true })
  }

  #write (): Step {
    const random = this.#random
    const level = this.#level()
    const sublevel = (): string => level === 'db' && random.chance(0.3) ? `, sublevel: ${random.pick(levels.slice(1))}` : ''
    const operation = (): string => random.chance(0.75)
      ? `{ type: 'put', key: ${this.#key()}, value: ${this.#value()}${sublevel()} }`
      : `{ type: 'del', key: ${this.#key()}${sublevel()} }`
    const chained = (): Call[] => [
      ...Array.from({ length: random.below(5) }, () => this.#batchCall()),
      ...random.chance(0.8) ? [call('write')] : [],
      ...this.#closed()
    ]
    return this.#draw<(level: string, operation: () => string, chained: () => Call[]) => Step>('write', [
      level => this.#put(level),
      level => stepOf(level, call('del', this.#key()), { writes: true }),
      (level, operation) => stepOf(level, call('batch', this.#some(operation)), { writes: true }),
      (level, _, chained) => stepOf(level, call('batch'), { calls: chained(), writes: true })
    ])(level, operation, chained)
  }

  #batchCall (): Call {
    const method = this.#draw('batch', ['put', 'put', 'put', 'del', 'clear'])
    return call(method, ...[this.#key(), this.#value()].slice(0, { put: 2, del: 1 }[method] ?? 0))
  }

  #clear (): Step {
    const snapshot = this.#random.chance(0.3) ? this.#snapshots() : []
    const options = this.#options({ ...this.#range(), snapshot })
    return stepOf(this.#level(), call('clear', options), { writes: true })
  }

  #read (level = this.#level()): Step {
    return this.#random.chance(0.35) ? this.#point(level) : this.#iterator(level)
  }

  #point (level = this.#level(), options = this.#readOptions()): Step {
    const method = this.#draw('point', ['get', 'getSync', 'getMany', 'has', 'hasMany'])
    const wanted = method.endsWith('Many') ? this.#some(() => this.#key()) : this.#key()
    return stepOf(level, call(method, wanted, options))
  }

  #iterator (level = this.#level()): Step {
    const method = this.#draw('iterator', ['iterator', 'keys', 'values'])
    const parts = method === 'iterator' ? { [this.#random.pick(['keys', 'values'])]: [false] } : {}
    const signal = this.#random.chance(0.1) ? ['AbortSignal.abort()'] : []
    const closed = this.#closed()
    const moves = Array.from({ length: 1 + this.#random.below(3) }, () => this.#move(method, closed.length > 0))
    const options = this.#readOptions({ ...this.#range(), ...parts, signal })
    return stepOf(level, call(method, options), { calls: [...moves, ...closed] })
  }

  /** `all()` and a loop close their iterator. */
  #move (kind: string, mayClose = true): Call {
    const closing = mayClose ? ['all', 'forAwait'] : []
    const method = this.#draw(`move ${kind} ${mayClose}`, ['next', 'nextv', 'nextv', 'seek', ...closing])
    if (method === 'nextv') return call(method, this.#random.pick(['2', '1000', '1000']))
    return method === 'seek' ? call(method, this.#random.pick(keys)) : call(method)
  }

  #closed (): Call[] {
    return this.#random.chance(this.#closing) ? [call('close')] : []
  }

  #snapshot (): Step {
    this.#kept.add('snapshot')
    return stepOf(this.#level(), call('snapshot'), { keptAs: 'snapshot' })
  }

  /** Opens something for later steps. What had that name before stays open. */
  #keep (): Step {
    const keptAs = this.#draw('keep', ['snapshot', 'batch', 'iterator', 'keys', 'values'])
    this.#kept.add(keptAs)
    const options = ['snapshot', 'batch'].includes(keptAs) ? [] : [this.#readOptions(this.#range())]
    return stepOf(this.#level(), call(keptAs, ...options), { keptAs })
  }

  #useKept (): Step {
    const random = this.#random
    if (this.#kept.size === 0) return this.#keep()
    const target = random.pick([...this.#kept])
    if (random.chance(0.15)) {
      // A closed one is sometimes used again.
      if (random.chance(0.7)) this.#kept.delete(target)
      return stepOf(target, call('close'))
    }
    if (target === 'snapshot') return stepOf(target, call('ref'), { calls: [call('unref')] })
    if (target !== 'batch') return stepOf(target, this.#move(target))
    return random.chance(0.3) ? stepOf(target, call('write'), { writes: true }) : stepOf(target, this.#batchCall())
  }

  /** The methods that touch no data, and sublevels that are made for one use. */
  #local (): Step {
    const level = this.#draw('local level', ['db', 'sub'])
    const calls = [
      ...listenerMethods.map(method => call(method, "'custom'", 'listener')),
      ...eventMethods.map(method => call(method, "'custom'")),
      call('eventNames'), call('getMaxListeners'), call('setMaxListeners', '0'),
      call('keyEncoding'), call('valueEncoding', "'json'"), call('prefixKey', "'a'", "'utf8'"),
      call('open', '{ passive: true }'),
      call('attachResource', 'resource'), call('detachResource', 'resource'),
      call('snapshot'), call('sublevel', "'sub'"), ...level === 'sub' ? [call('path')] : []
    ]
    const first = this.#draw(`local ${level}`, calls)
    if (first.method === 'snapshot') return stepOf(level, first, { calls: this.#closed() })
    if (first.method !== 'sublevel') return stepOf(level, first)
    return stepOf(level, first, { calls: [call('get', this.#key()), ...this.#closed()] })
  }
}
