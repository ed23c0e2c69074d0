/** Fixed programs with the options of the methods of a transaction, a table and a queue. */
import * as table from '../../../lib/add-ons/table/options.ts'
import { ABORTED, addedCases, casesOf, ephemeralCases, FILL, iteratorCases, levelCases, usedWriteOptions } from './option-cases.ts'
import type { Program, Step } from './transaction-programs.ts'
import { HOUR } from './transaction-programs.ts'

/** Only a call that is given a signal, or an option that `tx` rules out, may fail. */
const stepOf = (code: string): Step => ({
  method: code.slice(0, code.indexOf('(')),
  code,
  calls: 1,
  wait: 'now',
  isUnordered: false,
  isCaught: /signal|timeoutMs|idempotencyKey/.test(code)
})

const fill = `tx.batch(${FILL}, { ...data, ttlMs: ${HOUR} })`
const look = 'Promise.all([tx.iterator(data).all(), tx.timeLeft("k0", data).then(hours)])'
/** A transaction has no `getSync()`, chained batch or snapshot. It cannot be opened. */
const keyCases = [...levelCases, ...addedCases.filter(({ option }) => /ttl/i.test(option))]
  .filter(({ code, option }) => !/^\(|getSync|batch\(\)|snapshot/.test(code(option)))
const keyCalls = (areWrites: boolean): string[] => keyCases.filter(({ writes }) => writes === areWrites)
  .map(({ code, option }) => `tx.${code(`...data, ${option}`)}`)
/** These conditions hold. The seeded programs have some that fail. */
const conditionalCalls = [
  'tx.put("k4", "1", { db: data.db, ifAbsent: true })',
  'tx.put("k4", "32", { sublevel: data.db, ifValue: "31", valueEncoding: "hex" })',
  'tx.del("k4", { sublevel: data.db, ifValue: "32", valueEncoding: "hex" })',
  'tx.del("k4", { db: data.db, ifAbsent: true })',
  'tx.clear({ db: data.db, lt: "k1" })',
  'tx.clear({ sublevel: data.db, gt: "k2" })'
]

/** The keys of `ephemeralCalls`. No other part of the comparison reads them, because a client's have a TTL. */
export const EPHEMERAL_RANGE = { gte: 'owned', lt: 'q' }
const ephemeralCalls = [
  ...ephemeralCases('owned').map(({ code, option }) => code(option)), ...ephemeralCases('plain').map(({ code }) => code(''))
].filter(call => !call.startsWith('batch()')).map(call => `tx.${call}`)

const callsOf = (call: string, options: readonly string[]): string[] => casesOf(call, options).map(({ code, option }) => code(`tx, ${option}`))
const putRows = `rows.putMany([0, 1, 2].map(id => ({ id, owner: ["ann", "bob", "cy"][id], rank: id })), { tx, ttlMs: ${HOUR} })`
const query = ['eq: ["bob"]', 'gt: "bob"', 'gte: "bob"', 'lt: "bob"', 'lte: "bob"', 'prefix: "b"', 'limit: 1', 'filter: row => row.rank > 0']
const ordered = [...query, 'limit: 1, reverse: true']
const DEFAULTS = ['defaults: true']
const [ROW, NOTE] = ['{ id: 3, owner: "di", rank: 0, email: "e" }', '{ id: 0, owner: "ann", rank: 0 }']
const ttl = `ttlMs: ${HOUR}`
const refused = [ABORTED, 'timeoutMs: 1000', 'idempotencyKey: "key"']

const functions = [
  [fill, putRows],
  // This one is small enough for a shared batch, where it reads what its neighbour writes.
  ['tx.getMany(["k0", "k1", "k2", "k3"], data)'],
  [...keyCalls(false), ...iteratorCases((method, options) => `tx.${method}({ ...data, ${options} })`).map(({ code, option }) => code(option))],
  [...keyCalls(true), ...conditionalCalls].flatMap(call => conditionalCalls.includes(call) ? [call, look] : [fill, call, look]),
  [
    ...callsOf('rows.count("byOwner", { $ })', query),
    ...callsOf('rows.find("byOwner", { $ })', ordered),
    // A sealed cursor has a random nonce, so the test compares the page at which it continues.
    'rows.find("byOwner", { tx, filter: () => false, scanLimit: 1 })' +
      '.then(async page => [page.rows, await rows.find("byOwner", { tx, after: page.cursor, limit: 1 })])',
    ...callsOf('collect(rows.iterate("byOwner", { $ }), 9)', ordered),
    'rows.find("byOwner", { tx, limit: 1 }).then(({ cursor }) => rows.find("byOwner", { tx, after: cursor }))',
    'rows.find("byOwner", { tx, limit: 1 }).then(({ cursor }) => collect(rows.iterate("byOwner", { tx, after: cursor }), 9))'
  ],
  callsOf('rows.delMany("byOwner", { $ })', ordered).flatMap(call => [call, 'rows.getMany([0, 1, 2], { tx })', putRows]),
  callsOf('rows.updateMany("byOwner", { $ }, row => { row.rank++ })', ordered).flatMap(call => [call, 'rows.getMany([0, 1, 2], { tx })']),
  [
    'rows.update(0, row => { row.rank++ }, { tx, ttlMs: null })',
    `rows.upsert(1, row => ({ ...row, rank: 9 }), { tx, ttlMs: ${2 * HOUR} })`,
    ...callsOf('jobs.add(0, { id: "job0", $ })', ['priority: 1, group: "g"', 'replace: true, priority: 2']),
    ...callsOf('jobs.add(0, { id: "job1", $ })', [`delayMs: ${HOUR}`]),
    ...callsOf('jobs.schedule("job0", "0 0 29 2 *", 0, { $ })', ['timeZone: "Asia/Tokyo", coalesce: true, catchUpMs: 5000']),
    ...callsOf('jobs.schedule("job1", "0 0 29 2 *", 0, { $ })', ['replace: true'])
  ],
  [
    ...callsOf(`rows.insert(${ROW}, { $ })`, [ttl]),
    ...callsOf(`rows.put(${NOTE}, { $ })`, [`ttlMs: ${2 * HOUR}`]),
    ...callsOf(`notes.insert(${NOTE}, { $ })`, ['key: "a"']),
    ...callsOf(`notes.put(${NOTE}, { $ })`, ['key: "b"']),
    ...callsOf(`notes.putMany([${NOTE}], { $ })`, ['key: row => row.owner']),
    ...['get(3', 'getMany([3]', 'getBy("byEmail", "e"', 'find("byEmail"'].flatMap(call => callsOf(`newerRows.${call}, { $ })`, DEFAULTS)),
    ...callsOf('collect(newerRows.iterate("byEmail", { $ }), 9)', DEFAULTS),
    ...callsOf('newerRows.count("primary", { $, filter: row => row.tag === "none" })', DEFAULTS),
    ...callsOf('newerRows.delMany("primary", { $, filter: row => row.tag === "none" && row.id === 2 })', DEFAULTS),
    ...callsOf('newerRows.updateMany("primary", { $, filter: row => row.tag === "none" && row.id === 1 }, row => row)', DEFAULTS),
    'rows.updateMany("primary", { tx, keep: [], onProgress: at => (kept.progress ??= []).push(at) }, row => { row.rank++ })' +
      '.then(() => kept.progress.splice(0))',
    ...['putMany([{ id: 4, owner: "ed", rank: 0 }]', 'delMany("primary"'].flatMap(call =>
      callsOf(`rows.${call}, { $${call.startsWith('del') ? ', eq: [4]' : ''} }).then(() => kept.progress.splice(0))`, ['onProgress: at => (kept.progress ??= []).push(at)'])),
    ...[`insert(${ROW}`, `put(${ROW}`, 'update(3, row => row', 'upsert(3, row => row', 'del(3']
      .flatMap(call => callsOf(`rows.${call}, { $ })`, refused)),
    ...[`putMany([${ROW}]`, 'delMany("primary"'].flatMap(call => callsOf(`rows.${call}, { $ })`, ['timeoutMs: 1000'])),
    ...callsOf('rows.updateMany("primary", { $ }, row => row)', ['timeoutMs: 1000']),
    ...ephemeralCalls
  ]
]

/** An aborted call on many rows fails its transaction, although the function catches the error. */
const abortedFunctions = [`putMany([${ROW}], { $ })`, 'updateMany("primary", { $ }, row => row)', 'delMany("primary", { $ })']
  .map(call => callsOf(`rows.${call}`, [ABORTED]))

const mutatorFill = [0, 1, 2, 3].map(n => `tx.put("k${n}", "1${n}", { ...data })`)
const ofMutator = (calls: string[]): string[] => calls.filter(call => /^tx\.(get|iterator|keys|values|put|del)\(/.test(call) && !/signal|: false/.test(call))
const mutatorFunctions = [
  mutatorFill,
  ofMutator(keyCalls(false)),
  ofMutator(keyCalls(true)).flatMap(call => [...mutatorFill, call, 'tx.iterator(data).all()'])
]

/** Each condition fails, in each write of a mutator, and the put before it must not happen. Those writes return no promise. */
const failingFunctions = ['del("k0"', 'put("k0", "2"'].flatMap(call => ['ifAbsent: true', 'ifValue: "other"']
  .map(condition => ['tx.put("k0", "1", { ...data })', `void tx.${call}, { ...data, ${condition} })`]))

export interface OptionsProgram extends Program {
  readonly name: string
  /** How each function ends on the reference. */
  readonly outcomes: readonly string[]
}

function programOf (name: string, fitsMutator: boolean, committed: string[][], aborted: string[][], code: string): OptionsProgram {
  const outcomes = [...committed.map(() => 'committed'), ...aborted.map(() => code)]
  return { name, seed: 0, fitsMutator, hasListener: true, outcomes, functions: [...committed, ...aborted].map(calls => calls.map(stepOf)) }
}

export const optionsProgram = { ...programOf('options', false, functions, abortedFunctions, 'LEVEL_ABORTED'), hasEphemeralKeys: true }
export const mutatorOptionsProgram = programOf("a mutator's options", true, mutatorFunctions, failingFunctions, 'LEVEL_CONDITION_FAILED')

/** The options that the library declares for the methods that take a `tx`. A reader returns each option that it knows. */
export const declaredOptions: Record<string, readonly string[]> = {
  // A transaction takes the idempotency key, and its calls do not.
  ...Object.fromEntries((['put', 'del', 'clear'] as const).map(call => [`tx.${call}`, usedWriteOptions(call).filter(name => name !== 'idempotencyKey')])),
  ...Object.fromEntries(Object.entries({
    get: table.readGet,
    getMany: table.readGet,
    getBy: table.readGet,
    count: table.readCount,
    iterate: table.readIterate,
    find: table.readFind,
    insert: table.readPut,
    put: table.readPut,
    update: table.readUpdate,
    upsert: table.readUpdate,
    del: table.readDel,
    putMany: table.readPutMany,
    updateMany: table.readUpdateMany,
    delMany: table.readDelMany
  }).map(([method, read]) => [`table.${method}`, Object.keys(read({}))]))
}
