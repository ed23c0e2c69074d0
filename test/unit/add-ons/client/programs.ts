/**
 * Generates programs as JavaScript text, so that a failing step can be read and pasted. They use `db`, `r` (the
 * replicator, or the client again), the sublevels `sub`, `nested` and `binary`, and the helpers of `same-as-node.test.ts`.
 */
import type { Random } from '../../../../lib/tools/sim/random.ts'

export const HOUR = 3_600_000

type Choices = ReadonlyArray<() => string>

export class Programs {
  readonly #random: Random
  /** Whether the step that is being generated may have wrong arguments. */
  #isCareless = false

  constructor (random: Random) {
    this.#random = random
  }

  /** An expression. The steps of a program run one after the other. */
  step (): string {
    this.#isCareless = this.#random.chance(0.25)
    return this.#oneOf([
      () => this.#write(this.#level()),
      () => this.#write(this.#level()),
      () => this.#write(this.#level()),
      () => this.#read(this.#level(), { snapshot: [0.3, () => `held.snapshot${this.#slot()}`] }),
      () => this.#chainedBatch(),
      () => this.#transaction(),
      () => this.#transaction(),
      () => this.#increment(),
      () => this.#held(),
      () => this.#held(),
      () => this.#feed(),
      () => this.#burst(),
      () => `hours(r.timeLeft(${this.#key()}, ${this.#options({ ...this.#where(), keyEncoding: this.#encoding(0.1) })}))`,
      () => this.#oneOf([
        () => 'db.iterator({ keyEncoding: "hex", valueEncoding: "hex" }).all()',
        () => `${this.#level()}.clear(${this.#options({ ...this.#range(), snapshot: [0.2, () => `held.snapshot${this.#slot()}`] })})`,
        () => `r.task(${this.#or('async signal => signal.aborted', 'null')}, ${this.#options({ readOnly: [0.5, () => this.#or('true', '1')] })})`,
        // Row "size limits": nothing else is wrong with these calls.
        () => this.#pick('db.put("a", "x".repeat(600_000))', 'sub.del("k".repeat(70_000))', 'db.get("k".repeat(70_000))'),
        () => 'r.sync()'
      ])
    ])
  }

  #write (on: string): string {
    const call: Options = on === 'tx' ? this.#where() : this.#keyed()
    return this.#oneOf([
      () => `${on}.put(${this.#key()}, ${this.#value()}, ${this.#options({ ...this.#ofPut(), ...call })})`,
      () => `${on}.put(${this.#key()}, ${this.#value()}, ${this.#options({ ...this.#ofPut(), ...call })})`,
      () => `${on}.del(${this.#key()}, ${this.#options({ ...this.#conditions(), ...call })})`,
      // Row "ephemeral keys": they have a name of their own, which no `keepTtl` or `increment()` uses.
      () => `${on}.put("e", ${this.#value()}, ${this.#options({ ephemeral: [0.8, () => this.#or('true', '1')], ttlMs: this.#ttl(0.1), ...this.#conditions(), ...call })})`,
      () => `${on}.batch(${this.#list(5, () => this.#operation())}, ${this.#options({ ttlMs: this.#ttl(0.1), ...call })})`
    ])
  }

  #operation (): string {
    const where = { sublevel: [0.2, () => this.#level()] } satisfies Options
    const key = [1, () => this.#key()] as const
    return this.#or(this.#random.chance(0.7)
      ? this.#options({ type: [1, () => '"put"'], key, value: [1, () => this.#value()], ...this.#ofPut(0.3), ...where })
      : this.#options({ type: [1, () => this.#or('"del"', '"other"')], key, ...this.#conditions(0.3), ...where }), 'null')
  }

  #chainedBatch (): string {
    const calls = this.#some(4, () => this.#oneOf([
      () => `.put(${this.#key()}, ${this.#value()}, ${this.#options(this.#ofPut(0.5))})`,
      () => `.put(${this.#key()}, ${this.#value()}, { sublevel: sub })`,
      () => `.del(${this.#key()})`,
      () => this.#pick('.clear()', '', '')
    ]))
    return `${this.#level()}.batch()${calls.join('')}.write(${this.#options({ ...this.#keyed(), ttlMs: this.#ttl(0.2) })})`
  }

  #read (on: string, more: Options): string {
    const options = (): string => this.#options({ ...this.#encodings(), ...more })
    return this.#oneOf([
      () => `${on}.${this.#pick('get', 'get', 'has')}(${this.#key()}, ${options()})`,
      () => `${on}.${this.#pick('getMany', 'hasMany')}(${this.#list(5, () => this.#key())}, ${options()})`,
      () => `${this.#iterator(on, more)}.all()`,
      () => `walk(${this.#iterator(on, more)}, ${this.#list(6, () => `it => it.${this.#move()}`)})`
    ])
  }

  #iterator (on: string, more: Options): string {
    const options = { ...this.#range(), ...this.#encodings(), keys: [0.05, () => 'false'], values: [0.05, () => 'false'] } satisfies Options
    return `${on}.${this.#pick('iterator', 'iterator', 'keys', 'values')}(${this.#options({ ...options, ...more })})`
  }

  #move (): string {
    const size = (): string => this.#or(this.#pick('1', '2', '1000'), '0', '-1', '"2"', '1.5')
    return this.#oneOf([
      () => 'next()', () => 'next()', () => `nextv(${size()})`, () => `seek(${this.#key()})`, () => `seek(${this.#key()})`,
      () => this.#pick('all()', 'count', 'close()', 'next()')
    ])
  }

  /** Iterators and snapshots that stay open while other steps write. */
  #held (): string {
    const [iterator, snapshot] = [`iterator${this.#slot()}`, `snapshot${this.#slot()}`]
    return this.#oneOf([
      () => `hold("${iterator}", ${this.#iterator(this.#level(), { snapshot: [0.2, () => `held.${snapshot}`] })})`,
      () => `hold("${snapshot}", ${this.#level()}.snapshot())`,
      () => `held.${iterator}?.${this.#move()}`,
      () => `held.${iterator}?.${this.#move()}`,
      () => `held.${iterator}?.${this.#move()}`,
      // No iterator is made on a closed snapshot: its seek() reads freed memory in classic-level.
      () => this.#random.chance(0.3) ? `hold("${snapshot}", undefined)` : this.#read('db', { snapshot: [1, () => `held.${snapshot}`] })
    ])
  }

  #transaction (): string {
    const calls = this.#some(6, () => this.#oneOf([
      () => `seen.push(await ${this.#read('tx', this.#where())})`,
      () => `seen.push(await attempt(() => ${this.#read('tx', this.#where())}))`,
      () => `${this.#pick('await', 'void')} ${this.#write('tx')}`,
      () => `await ${this.#write('tx')}`,
      () => `seen.push(await hours(tx.timeLeft(${this.#key()}, ${this.#options(this.#where())})))`,
      () => this.#random.chance(0.3) ? `await tx.clear(${this.#options({ ...this.#range(), ...this.#where() })})` : 'seen.push(tx.signal.aborted)'
    ]))
    const end = this.#random.chance(0.85)
      ? 'return seen'
      : `throw ${this.#pick('new RangeError("own")', '"text"', 'null', 'Object.assign(new Error("own"), { code: "LEVEL_TIMEOUT" })')}`
    const fn = this.#or(`async tx => { const seen = []; ${[...calls, end].join('; ')} }`, '"function"')
    return `r.transaction(${fn}, ${this.#options(this.#ofTransaction())})`
  }

  #increment (): string {
    const key = this.#random.chance(0.6) ? '"n"' : this.#key()
    const by = this.#or(this.#pick('1', '-3', '0.5', '0', 'undefined', '2 ** 52'), '"1"', 'NaN', '2 ** 53', 'null')
    return `r.increment(${key}, ${by}, ${this.#options({ ...this.#ofTransaction(), ...this.#where(), ...this.#encodings(), ttlMs: this.#ttl(0.3) })})`
  }

  #feed (): string {
    const { gt, gte, lt, lte } = this.#range()
    const options = this.#options({ gt, gte, lt, lte, ...this.#where(), ...this.#encodings(), signal: this.#signal(), ...this.#isCareless && { since: [0.2, () => this.#pick('"nonsense"', '5', '""')] } })
    return this.#random.chance(0.3) ? `follow("feed${this.#slot()}", ${options})` : `follow("feed${this.#slot()}")`
  }

  /** Calls of one turn. The order of a transaction among other writes is not promised. */
  #burst (): string {
    return `together(${this.#oneOf([
      () => this.#list(6, () => `() => ${this.#level()}.${this.#pick(`put(${this.#key()}, ${this.#value()})`, `del(${this.#key()})`)}`),
      () => this.#list(6, () => `() => ${this.#read(this.#level(), {})}`),
      () => `[() => ${this.#iterator('db', {})}.all(), () => db.put(${this.#key()}, ${this.#value()})]`,
      () => `[() => anyOrder(${this.#list(4, () => `() => r.increment("n", ${this.#or('2', '"2"')})`)})]`
    ])})`
  }

  #key (): string {
    const rare = ['""', '"é"', '"!sub!a"', '"!"', '"\\uffff"', '"\\ud800"', '7', 'Buffer.from([0])', 'Buffer.from("b")', 'new Uint8Array([254, 1])']
    const key = this.#random.chance(0.8) ? this.#pick('"a"', '"b"', '"c"', '"ab"', '"n"') : this.#pick(...rare)
    return this.#or(key, 'null', 'undefined', 'Buffer.from([255])', 'Buffer.from([255, 255, 255, 255, 1])', '{}')
  }

  #value (): string {
    const rare = ['""', '"é"', '1.5', '{ a: [1] }', 'false', 'Buffer.from([255, 0])', 'new Uint8Array(0)', '"x".repeat(300_000)']
    return this.#or(this.#random.chance(0.75) ? this.#pick('"1"', '"2"', '"ff"') : this.#pick(...rare), 'null', 'undefined', '1n')
  }

  #level (): string { return this.#pick('db', 'db', 'db', 'db', 'sub', 'nested', 'binary') }
  #slot (): number { return this.#random.below(2) }

  #where (): Options {
    return { [this.#pick('db', 'sublevel')]: [0.25, () => this.#or(this.#level(), 'foreign', '"sub"')] }
  }

  #encoding (chance: number): Option {
    return [chance, () => this.#or(this.#pick('"utf8"', '"json"', '"buffer"', '"view"', '"hex"', 'reversed'), '"none"', '5')]
  }

  #encodings (): Options { return { keyEncoding: this.#encoding(0.1), valueEncoding: this.#encoding(0.2) } }

  #range (): Record<'gt' | 'gte' | 'lt' | 'lte' | 'reverse' | 'limit', Option> {
    const bound: Option = [0.2, () => this.#key()]
    const limit: Option = [0.3, () => this.#or(this.#pick('0', '1', '2', '-1', 'Infinity'), '"1"', '1.5', 'null')]
    return { gt: bound, gte: bound, lt: bound, lte: bound, reverse: [0.4, () => 'true'], limit }
  }

  #ttl (chance: number): Option {
    return [chance, () => this.#or(String(HOUR * (1 + this.#random.below(3))), '0', '-1', '1.5', '"5"', '2 ** 49', 'null')]
  }

  #conditions (share = 1): Options {
    return { ifAbsent: [0.1 * share, () => this.#or('true', '"yes"')], ifValue: [0.15 * share, () => this.#pick(this.#value(), 'undefined')] }
  }

  #ofPut (share = 1): Options {
    const flag = (chance: number): Option => [chance * share, () => this.#or('true', '1', 'false')]
    return { ...this.#conditions(share), ...this.#encodings(), ttlMs: this.#ttl(0.25), keepTtl: flag(0.15), sync: flag(0.05) }
  }

  #keyed (): Options {
    return { idempotencyKey: [0.2, () => this.#or(`"key${this.#random.below(12)}"`, '""', '5', '"k".repeat(128)', '"k".repeat(129)')] }
  }

  #signal (): Option {
    return [0.1, () => this.#or(this.#pick('new AbortController().signal', 'AbortSignal.abort()'), '{}', 'null')]
  }

  #ofTransaction (): Options {
    const timeoutMs: Option = [0.15, () => this.#or(this.#pick('60_000', 'Infinity'), '0', '"5"', 'null', 'NaN')]
    return { ...this.#keyed(), timeoutMs, signal: this.#signal() }
  }

  #options (options: Options): string {
    const all = Object.entries({ ...options, ...this.#isCareless && { unknown: [0.03, () => '1'] as Option } })
    const given = all.filter(([, [chance]]) => this.#random.chance(chance)).map(([name, [, value]]) => `${name}: ${value()}`)
    return given.length === 0 ? this.#or(this.#pick('{}', 'undefined'), 'null', '"utf8"') : `{ ${given.join(', ')} }`
  }

  #or (right: string, ...wrong: string[]): string {
    return this.#isCareless && this.#random.chance(0.2) ? this.#pick(...wrong) : right
  }

  #list (max: number, item: () => string): string { return `[${this.#some(max, item).join(', ')}]` }
  #some (max: number, item: () => string): string[] { return Array.from({ length: this.#random.below(max + 1) }, item) }
  #pick (...texts: string[]): string { return this.#random.pick(texts) }
  #oneOf (choices: Choices): string { return this.#random.pick(choices)() }
}

/** How likely an option is given, and its value. */
type Option = readonly [chance: number, value: () => string]
type Options = Record<string, Option>
