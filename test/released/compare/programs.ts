/**
 * Generates programs as JavaScript text, so that a step can be read. They use the places `node`, `client` and `other`
 * of `deployment.ts`, and the functions of `idioms.ts`. Few keys and ids are in use, so that calls meet.
 */
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Settings } from './deployment.ts'
import { placeNames } from './deployment.ts'
import { times } from './idioms.ts'
import { isAtLeast } from './versions.ts'

export interface Step {
  /** An expression, which may use `await`. */
  readonly code: string
  /** It changes nothing that a later step sees, so the program can go on if it has another result. */
  readonly isIndependent: boolean
}

export interface Program {
  readonly settings: Settings
  readonly steps: readonly Step[]
}

/** Each choice has a weight, and may name the first release that has its calls. */
type Choices<Made> = ReadonlyArray<readonly [weight: number, make: () => Made, since?: string]>

const HOUR = 3_600_000
const DAY = 24 * HOUR
/** More than the jobs that can be due at once. */
const ALL_JOBS = 64

const independent = (code: string): Step => ({ code, isIndependent: true })
const write = (code: string): Step => ({ code, isIndependent: false })
const working = (at: string, before: string, work: string): Step => write(`(${before}, { ...await ${work}, sent: await sent(${at}) })`)

/** Where two features of a queue meet. `ran` has the jobs that `work(handler)` has started. */
const PAIRS = [
  '"own id", async jobs => (await jobs.add(2, { id: (await jobs.add(1)).id })).added',
  `"replaced retry", async (jobs, work, ran) => {
    const sync = payload => jobs.add(payload, { id: "x", replace: true, group: "g" })
    await sync(1), await jobs.add(2, { group: "g" })
    await work(async job => { if (job.payload === 1) await sync(3), fail() })
    return ran.map(job => job.payload)
  }`,
  `"later success", async (jobs, work) => {
    for (const payload of [1, 2]) await jobs.add(payload, { id: "x" }), await work(job => job.payload === 1 && fail(library().PermanentError))
    return await shown(jobs.get("x"))
  }`,
  `"failing onDead", async (jobs, work) => {
    await jobs.add(1, { id: "x" }), await work(() => fail(library().PermanentError), () => fail())
    return (await jobs.add(2, { id: "x" })).added
  }`,
  `"failing schedule", async (jobs, work, ran) => {
    await jobs.schedule("s", "* * * * * *", 0, { replace: true })
    for (let i = 0; i < 4; i++) await work(() => fail())
    return [(await jobs.counts()).dead, Math.max(...ran.map(job => job.attempts))]
  }`,
  `"late group", async (jobs, work) => {
    await jobs.add(1, { group: "g" }), await jobs.add(2, { group: "g" }), await work(() => fail())
    return (await jobs.counts()).oldestDueMs > 0
  }`
]

/** The program uses only what the version `oldest` has. */
export function generate (seed: number, oldest: string): Program {
  return new Generator(seed, oldest).program(seed)
}

class Generator {
  readonly #random: Random
  readonly #oldest: string
  readonly #hasThreeNodes: boolean
  readonly #ids: readonly string[]
  readonly #steps: Step[] = []
  #payloads = 0
  /** The step that has last added a job under a reused id. */
  #lastAdd = 0

  constructor (seed: number, oldest: string) {
    this.#random = new Random(seed).fork()
    this.#oldest = oldest
    this.#hasThreeNodes = this.#random.chance(0.15)
    this.#ids = ['x', 'y', 'z'].slice(0, this.#pick(1, 1, 2, 3))
  }

  /** Each program has one main subject, so that its steps build on each other. */
  program (seed: number): Program {
    const queues = [12, () => this.#queueStep()] as const
    const subjects = [
      [30, () => this.#keyStep()], queues, [20, () => this.#tableStep()], queues, [3, () => this.#contentionStep()], queues
    ] as const
    const subject = subjects[seed % subjects.length]!
    const [length, step] = subject
    const queue = {
      attempts: this.#pick(4, 1, 2, 5),
      backoffMs: 20,
      backoffMaxMs: 50,
      leaseMs: 500,
      ...this.#has('0.7.0') && this.#random.chance(0.3) && { keepDoneMs: DAY }
    }
    if (subject === queues && this.#random.chance(0.75)) this.#outage()
    while (this.#steps.length < length) {
      this.#steps.push(this.#oneOf([
        [20, step],
        [1, () => this.#jointStep()],
        [1, () => write(`deploy(${this.#pick('older', 'newer')})`)]
      ]))
    }
    const steps = [...this.#steps, this.#allKeys(), this.#allRows(), independent('counts(node)'), independent('shown(node.jobs.dead())')]
    if (subject === queues && this.#has('0.7.0')) steps.push(...this.#ids.map(id => independent(`shown(node.jobs.get("${id}"))`)))
    if (seed % 12 === 1 && this.#has('0.7.0')) steps.push(...PAIRS.map(pair => independent(`inOwnQueue(${pair})`)))
    return { settings: { nodes: this.#hasThreeNodes ? ['a', 'b', 'c'] : ['a'], queue }, steps }
  }

  #keyStep (): Step {
    const at = this.#place()
    const db = `${at}.db${this.#pick('', '', '', '.sublevel("sub")')}`
    return this.#oneOf([
      [5, () => write(this.#keyWrite(db, true))],
      [3, () => independent(this.#keyRead(db))],
      [4, () => write(this.#transaction(at, () => this.#random.chance(0.5) ? this.#keyWrite('tx', false) : this.#keyRead('tx')))],
      [1, () => write(`${at}.r.increment(${this.#key()}, ${this.#pick(1, -2, 0.5)}, ${this.#options({ idempotencyKey: this.#idempotencyKey() })})`)],
      [1, () => write(`${db}.clear(${this.#range()})`)],
      [1, () => independent(`hours(await ${at}.r.timeLeft(${this.#key()}))`)],
      [1, () => write(`each(${db}.keys(${this.#range()}), key => ${db}.${this.#pick('del(key)', 'put(key, "0")')})`)],
      [1, () => write(`untilEmpty(() => ${db}.keys({ gte: "c", lt: "f", limit: 2 }).all(), key => ${db}.del(key))`)],
      [1, () => write(`together([${this.#some(5, () => `() => ${this.#place()}.r.increment("n")`)}])`)],
      [1, () => write(`[await together([${this.#some(4, () => `() => ${this.#place()}.db.put("once", "1", { ifAbsent: true })`)}]), await ${at}.db.del("once")]`)],
      [0.5, () => write(`[await ${db}.put("e", "1", { ttlMs: 500 }), await ${db}.get("e"), await sleep(2000), await ${db}.get("e")]`)],
      [this.#hasThreeNodes ? 0.5 : 0, () => write(`withoutMajority(() => node.${this.#pick('db.put("a", "1")', 'r.transaction(tx => tx.put("a", "1"))')})`)],
      [this.#hasThreeNodes ? 0.5 : 0, () => write(`withoutOneNode(() => ${this.#keyWrite(db, true)})`)],
      [1, () => write(`changesOf(${this.#place()}, () => ${this.#keyWrite(`${at}.db`, true)})`)],
      [1, () => this.#allKeys()]
    ])
  }

  #keyWrite (on: string, isOwnCall: boolean): string {
    const call = { idempotencyKey: isOwnCall ? this.#idempotencyKey() : undefined }
    const condition = (): object => this.#pick({}, {}, {}, { ifAbsent: true }, { ifValue: '1' })
    const ttl = (): object => this.#pick({}, {}, { ttlMs: 2 * HOUR })
    const operation = (): object => this.#random.chance(0.7)
      ? { type: 'put', key: this.#pick(...'abcde'), value: this.#pick(...'12x'), ...ttl() }
      : { type: 'del', key: this.#pick(...'abcde'), ...condition() }
    return this.#oneOf([
      [4, () => `${on}.put(${this.#key()}, "${this.#pick(...'12x')}", ${this.#options({ ...condition(), ...ttl(), ...call })})`],
      [1, () => `${on}.del(${this.#key()}, ${this.#options({ ...condition(), ...call })})`],
      [2, () => `${on}.batch([${this.#some(4, () => this.#options(operation()))}], ${this.#options(call)})`],
      [0.3, () => `${on}.put(${this.#pick('null, "1"', '"a", undefined', '"a", "1", { ttlMs: -1 }')})`]
    ])
  }

  #keyRead (on: string): string {
    return this.#oneOf([
      [2, () => `${on}.${this.#pick('get', 'has')}(${this.#key()})`],
      [1, () => `${on}.${this.#pick('getMany', 'hasMany')}([${this.#some(4, () => this.#key())}])`],
      [2, () => `${on}.${this.#pick('iterator', 'keys', 'values')}(${this.#range()}).all()`]
    ])
  }

  /** Nothing contends with it, so the number of its runs is compared. */
  #transaction (at: string, call: () => string): string {
    const calls = `${this.#some(4, () => `await ${call()}`)}${this.#random.chance(0.2) ? ', fail()' : ''}`
    return `${at}.r.transaction(async tx => [tx.attempt, ${calls}], ${this.#options({ idempotencyKey: this.#idempotencyKey() })})`
  }

  /** Keys, rows and jobs commit together, or not at all. */
  #jointStep (): Step {
    const at = this.#place()
    return write(this.#transaction(at, () => this.#oneOf([
      [1, () => this.#keyWrite('tx', false)],
      [1, () => this.#rowCall(at, 'tx')],
      [1, () => this.#add(at, 'tx')]
    ])))
  }

  #contentionStep (): Step {
    const places = this.#pick(['node'], ['client'], ['client', 'other'], ['node', 'other'], [...placeNames])
    const callers = (count: number, options: object): string =>
      `[${places.map(at => `...times(${Math.ceil(count / places.length)}, () => () => counted(${at}, ${this.#options(options)}))`).join(', ')}]`
    // Since 0.7.0, the manual allows four more runs for the transactions of a client that share a commit.
    const runsMax = this.#has('0.7.0') && places.some(at => at !== 'node') ? 9 : 5
    const workMs = this.#pick(60, 100)
    const kinds = [
      () => `overload(${callers(30, { workMs, timeoutMs: workMs * this.#pick(5, 10) })})`,
      () => `beside(${callers(4, {})}, () => usually(() => counted(${this.#pick(...places)}, { workMs: ${workMs} })))`,
      () => this.#random.chance(0.7)
        ? `contend(${callers(this.#pick(3, 12, 30), { workMs: this.#pick(0, 0, 30) })}, ${runsMax})`
        : `contend(${callers(12, { keys: ['warm', 'hot'], workMs: this.#pick(0, 30) })})`
    ]
    // Few of these steps fit into the time, so the kinds take turns.
    return independent(kinds[this.#steps.length % kinds.length]!())
  }

  #tableStep (): Step {
    const at = this.#place()
    const rows = `${at}.rows`
    // More rows than the first piece of a bulk call has.
    const many = (count = 70): string => `times(${count}, i => ({ id: 10 + i, owner: "o" + i % 3, rank: i % 30 }))`
    /** Other processes keep writing a row that no query or filter of a bulk call matches. */
    const busy = (call: string): string =>
      `beside([() => ${this.#pick('node', this.#place())}.rows.put({ id: 9, owner: "busy", rank: -1 })], () => ${call})`
    return this.#oneOf([
      [6, () => write(this.#rowCall(at))],
      [2, () => write(this.#transaction(at, () => this.#random.chance(0.5) ? this.#rowCall(at, 'tx') : `attempt(() => ${this.#rowCall(at, 'tx')})`))],
      [2, () => independent(`(await ${rows}.find(${this.#query({ reverse: this.#pick(undefined, true), limit: this.#pick(undefined, 2) })})).rows`)],
      [1, () => independent(`${rows}.count(${this.#query()})`)],
      [1, () => independent(`pages(after => ${rows}.find(${this.#query({ limit: this.#pick(3, 40) }, 'after')}))`)],
      [0.5, () => write(`each(${rows}.iterate("primary", { limit: 8 }), ({ id }) => ${rows}.${this.#pick('del(id)', `update(id, ${this.#change()})`)})`)],
      [0.5, () => write(`untilEmpty(async () => (await ${rows}.find(${this.#query({ limit: 2 })})).rows, ({ id }) => ${rows}.del(id))`)],
      [1, () => write(`together([${this.#some(5, () => `() => ${this.#place()}.rows.update(1, row => ({ ...row, rank: row.rank + 1 }))`)}])`)],
      [1, () => {
        const row = this.#row()
        return write(`together([${this.#some(4, () => `() => ${this.#place()}.rows.insert(${row})`)}])`)
      }],
      [0.3, () => write(`Promise.all(${many(20)}.map(row => ${rows}.put(row))).then(stored => stored.length)`)],
      [0.3, () => independent(`${rows}.check({ repair: false })`)],
      [1, () => independent(`${rows}.getBy("byEmail", "${this.#pick('m1', 'm2')}")`), '0.7.0'],
      [1, () => write(`${rows}.putMany([${this.#some(5, () => this.#row())}])`), '0.7.0'],
      [0.3, () => write(busy(`${rows}.putMany(${many()})`)), '0.7.0'],
      [2, () => {
        const query = this.#pick('"byOwner", { eq: ["o1"] }', ...[3, 20, 29].map(rank => `"primary", { filter: row => row.rank === ${rank} }`))
        const [fill, remove] = [`${rows}.putMany(${many()})`, busy(`${rows}.delMany(${query})`)]
        return write(`{ stored: await ${fill}, deleted: await ${remove}, left: await ${rows}.count(${query}) }`)
      }, '0.7.0'],
      [1, () => write(`${rows}.updateMany(${this.#query()}, ${this.#change()})`), '3.1.0'],
      [0.5, () => this.#allRows()]
    ])
  }

  #rowCall (at: string, tx?: 'tx'): string {
    const [rows, id] = [`${at}.rows`, this.#random.below(4)]
    const options = this.#options({ idempotencyKey: tx === undefined ? this.#idempotencyKey() : undefined }, tx)
    return this.#oneOf([
      [4, () => `${rows}.${this.#pick('insert', 'put')}(${this.#row()}, ${options})`],
      [2, () => `${rows}.update(${id}, ${this.#change()}, ${options})`],
      [1, () => `${rows}.del(${id}, ${options})`],
      [1, () => `${rows}.getMany([${id}, ${this.#pick('0', '1', '9', '1.5')}], ${this.#options({}, tx)})`],
      [1, () => `${rows}.upsert(${id}, row => ({ id: ${id}, owner: "o0", ...row, rank: (row?.rank ?? 0) + 1 }), ${options})`, '0.7.0'],
      [0.3, () => `${rows}.delMany(${this.#query({ limit: this.#pick(undefined, 2) }, tx)})`, '0.7.0']
    ])
  }

  #row (): string {
    return this.#options({
      id: this.#random.below(4),
      owner: this.#random.chance(0.08) ? '' : `o${this.#random.below(3)}`,
      rank: this.#pick(undefined, 1, 3),
      email: this.#pick(undefined, 'm1', 'm2'),
      tags: this.#pick(undefined, ['t1'], ['t1', 't2', 't1'])
    })
  }

  #change (): string {
    const changed = this.#pick('rank: row.rank + 1', 'owner: "o1"', 'email: "m1"', 'email: undefined', 'tags: ["t2"]', 'rank: "high"', 'rank: fail()')
    return `row => ({ ...row, ${changed} })`
  }

  #query (more: object = {}, variable?: string): string {
    const [index, bounds] = this.#pick<[string, object]>(
      ['primary', {}], ['primary', { gt: 1 }], ['byOwner', { eq: ['o1'] }], ['byOwner', { eq: ['o0'], gte: 1 }],
      ['byEmail', { lte: 'm1' }], ['byTag', { eq: ['t1'] }]
    )
    return `"${index}", ${this.#options({ ...bounds, ...more }, variable)}`
  }

  /** Jobs die, an operator may go back to the older version, and then deals with them. */
  #outage (): void {
    for (let left = this.#pick(1, 2, 3); left > 0; left--) {
      this.#steps.push(write(`(await ${this.#add(this.#place())}, ${this.#work(this.#handler(1))})`))
    }
    if (this.#random.chance(0.3)) this.#steps.push(write('deploy(older)'))
    this.#steps.push(this.#repairStep())
  }

  #queueStep (): Step {
    const at = this.#place()
    const jobs = `${at}.jobs`
    const id = `"${this.#pick(...this.#ids)}"`
    const addMany = (count: number): string =>
      `await Promise.all(times(${count}, i => ${jobs}.add(${100 * ++this.#payloads} + i, { id: "m" + i })))`
    return this.#oneOf([
      [6, () => this.#repairStep()],
      [1, () => write(this.#add(at))],
      [4, () => working(at, `await ${this.#add(at)}`, this.#work(this.#handler(0.8)))],
      [0.5, () => working(at, addMany(this.#pick(3, 8)), this.#work(this.#handler(0.2)))],
      [0.3, () => working(at, `await ${jobs}.add(${++this.#payloads})`, this.#work())],
      [1, () => working(at, addMany(this.#pick(1, 6, 6)), `work(${at}, { concurrency: ${ALL_JOBS}, ms: 1000, kills: ${this.#pick(1, 2)} })`)],
      // Jobs that have crashed more often need not start together, so here only one is due.
      [0.2, () => working(at, `await ${this.#work()}, ${addMany(1)}`, `work(${at}, { concurrency: 4, kills: ${this.#pick(3, 5)} })`)],
      [0.3, () => working(at, `await ${this.#add(at)}`, `work(${at}, { concurrency: 4, timeoutMs: 50 }, () => sleep(100))`)],
      [0.5, () => write(`${jobs}.cancel(${id})`)],
      [1, () => independent(`shown(${jobs}.dead(${this.#pick('', '', '{ limit: 1 }', `{ after: ${id} }`)}))`)],
      [0.7, () => independent(`counts(${at})`)],
      [0.7, () => independent(`shown(${jobs}.get(${id}))`), '0.7.0'],
      [0.7, () => independent(`shown(${jobs}.list("dead"))`), '0.7.0'],
      [0.3, () => write(`[await ${jobs}.pause(), await ${this.#add(at)}, await ${this.#work()}, await ${jobs}.resume()]`), '0.7.0'],
      [0.5, () => working(at, `await each([0, 1, 2, 3], i => ${jobs}.add(${100 * ++this.#payloads} + i, { id: "m" + i, group: "g" + i % 2 }))`, this.#work(this.#handler(0.3))), '0.7.0']
    ])
  }

  /** What programs do with dead jobs. */
  #repairStep (): Step {
    const at = this.#place()
    const jobs = `${at}.jobs`
    const id = `"${this.#pick(...this.#ids)}"`
    const cutoff = this.#pick(this.#lastAdd, this.#lastAdd, this.#random.below(this.#steps.length))
    const each = (list: string, act: string): Step => write(`(await each(${jobs}.${list}, job => ${act}), shown(${jobs}.${list}))`)
    const untilEmpty = (act: string): Step =>
      write(`{ isEmpty: await untilEmpty(() => ${jobs}.dead(), job => ${jobs}.${act}(job.id), () => ${this.#work()}), sent: await sent(${at}) }`)
    const either = (): string => this.#pick('revive', 'deleteDead')
    return this.#oneOf([
      [3, () => working(at, `await ${jobs}.revive(${id})`, this.#work())],
      [1, () => write(`${jobs}.${either()}(${id})`)],
      [1, () => each('dead()', `${jobs}.${either()}(job.id)`)],
      [3, () => each('dead()', `job.diedAt < timeOfStep(${cutoff}) && ${jobs}.${this.#pick('deleteDead', either())}(job.id)`)],
      [3, () => untilEmpty(this.#pick('revive', either()))],
      [1, () => each('list("dead", { limit: 1 })', `${jobs}.${either()}(job.cursor)`), '0.7.0']
    ])
  }

  /** Each job has another payload, and a later one has a greater. */
  #add (at: string, tx?: 'tx'): string {
    const options = this.#oneOf<object>([
      [12, () => ({})],
      [1, () => ({ delayMs: 50 })],
      // Such a job keeps its id from all later ones, so a program does not begin with it.
      [0.3, () => ({ delayMs: this.#steps.length < 3 ? 50 : DAY })],
      [1, () => ({ replace: true }), '0.7.0'],
      [1, () => ({ group: 'g' }), '0.7.0'],
      [1, () => ({ priority: 1 }), '0.7.0']
    ])
    this.#lastAdd = this.#steps.length
    return `${at}.jobs.add(${++this.#payloads}, ${this.#options({ id: this.#pick(...this.#ids), ...options }, tx)})`
  }

  #work (handler?: string): string {
    const options = this.#options({
      concurrency: this.#pick(1, 4),
      ms: this.#random.chance(0.15) ? 500 : undefined,
      hasOnDead: this.#has('0.7.0') && this.#random.chance(0.2) ? true : undefined
    })
    return `work(${[this.#place(), options, handler].filter(Boolean).join(', ')})`
  }

  #handler (chanceToDie: number): string {
    if (this.#random.chance(chanceToDie)) return this.#pick('() => fail()', '() => fail(library().PermanentError)')
    return this.#oneOf([
      [2, () => '() => {}'],
      [2, () => 'job => { if (job.attempts === 1) fail() }'],
      [1, () => '(seen => job => { if (seen.size < seen.add(job.payload).size) throw new (library().RetryLater)(20) })(new Set())', '0.7.0'],
      [1, () => `job => ${this.#place()}.jobs.cancel(job.id)`],
      [1, () => `job => ${this.#place()}.jobs.add(0, { id: job.id })`]
    ])
  }

  #allKeys (): Step {
    return independent(`${this.#place()}.db.iterator({ gte: "a", lt: "f" }).all()`)
  }

  #allRows (): Step {
    return independent(`(await ${this.#place()}.rows.find("primary", { limit: 1000 })).rows`)
  }

  #range (): string {
    return this.#options({
      [this.#pick('gt', 'gte')]: this.#pick(...'abc'),
      [this.#pick('lt', 'lte')]: this.#pick(...'cde'),
      reverse: this.#pick(undefined, true),
      limit: this.#pick(undefined, undefined, 2)
    })
  }

  #place (): string {
    return this.#pick(...placeNames)
  }

  #key (): string {
    return `"${this.#pick(...'abcde')}"`
  }

  #idempotencyKey (): string | undefined {
    return this.#random.chance(0.15) ? this.#pick('k1', 'k2') : undefined
  }

  /** An object literal without the undefined fields. `variable` becomes a shorthand property. */
  #options (fields: object, variable?: string): string {
    const given = Object.entries(fields).filter(([, value]) => value !== undefined)
    const all = [...given.map(([name, value]) => `${name}: ${JSON.stringify(value)}`), ...variable === undefined ? [] : [variable]]
    return all.length === 0 ? '{}' : `{ ${all.join(', ')} }`
  }

  #some (most: number, make: () => string): string {
    return times(1 + this.#random.below(most), make).join(', ')
  }

  #has (release: string): boolean {
    return isAtLeast(this.#oldest, release)
  }

  #pick<Item> (...items: Item[]): Item {
    return this.#random.pick(items)
  }

  #oneOf<Made> (choices: Choices<Made>): Made {
    const known = choices.filter(([, , since]) => since === undefined || this.#has(since))
    let left = this.#random.next() * known.reduce((sum, [weight]) => sum + weight, 0)
    return known.find(([weight]) => (left -= weight) < 0)![1]()
  }
}
