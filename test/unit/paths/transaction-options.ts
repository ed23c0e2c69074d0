/** A fixed program with the options of the methods of a transaction, a table and a queue. */
import { addedCases, casesOf, FILL, levelCases } from './option-cases.ts'
import type { Program, Step } from './transaction-programs.ts'
import { HOUR } from './transaction-programs.ts'

const stepOf = (code: string): Step =>
  ({ method: code.slice(0, code.indexOf('(')), code, calls: 1, wait: 'now', isUnordered: false, isCaught: false })

const fill = `tx.batch(${FILL}, { ...data, ttlMs: ${HOUR} })`
const look = 'Promise.all([tx.iterator(data).all(), tx.timeLeft("k0", data).then(hours)])'
/** A transaction has no `getSync()`, chained batch or snapshot. The seeded programs have conditions and `db`. */
const keyCases = [...levelCases, ...addedCases.filter(({ option }) => /ttl/i.test(option))]
  .filter(({ code, option }) => !/getSync|batch\(\)|snapshot|signal/.test(code(option)))
const keyCalls = (areWrites: boolean): string[] => keyCases.filter(({ writes }) => writes === areWrites)
  .map(({ code, option }) => `tx.${code(`...data, ${option}`)}`)

const callsOf = (call: string, options: readonly string[]): string[] => casesOf(call, options).map(({ code, option }) => code(`tx, ${option}`))
const putRows = `rows.putMany([0, 1, 2].map(id => ({ id, owner: ["ann", "bob", "cy"][id], rank: id })), { tx, ttlMs: ${HOUR} })`
const query = ['eq: ["bob"]', 'gt: "bob"', 'gte: "bob"', 'lt: "bob"', 'lte: "bob"', 'prefix: "b"', 'limit: 1', 'filter: row => row.rank > 0']
const ordered = [...query, 'limit: 1, reverse: true']

const functions = [
  [fill, putRows],
  keyCalls(false),
  keyCalls(true).flatMap(call => [fill, call, look]),
  [
    ...callsOf('rows.count("byOwner", { $ })', query),
    ...callsOf('rows.find("byOwner", { $ })', [...ordered, 'filter: () => false, scanLimit: 1']),
    ...callsOf('collect(rows.iterate("byOwner", { $ }), 9)', ordered),
    'rows.find("byOwner", { tx, limit: 1 }).then(({ cursor }) => rows.find("byOwner", { tx, after: cursor }))'
  ],
  callsOf('rows.delMany("byOwner", { $ })', ordered).flatMap(call => [call, 'rows.getMany([0, 1, 2], { tx })', putRows]),
  [
    'rows.update(0, row => { row.rank++ }, { tx, ttlMs: null })',
    `rows.upsert(1, row => ({ ...row, rank: 9 }), { tx, ttlMs: ${2 * HOUR} })`,
    ...callsOf('jobs.add(0, { id: "job0", $ })', ['priority: 1, group: "g"', 'replace: true, priority: 2']),
    ...callsOf('jobs.add(0, { id: "job1", $ })', [`delayMs: ${HOUR}`]),
    ...callsOf('jobs.schedule("job0", "0 0 29 2 *", 0, { $ })', ['timeZone: "Asia/Tokyo", coalesce: true, catchUpMs: 5000']),
    ...callsOf('jobs.schedule("job1", "0 0 29 2 *", 0, { $ })', ['replace: true'])
  ]
]

export const optionsProgram: Program = { seed: 0, fitsMutator: false, hasListener: true, functions: functions.map(calls => calls.map(stepOf)) }
