/** One call for each option of each method, on data where the option changes what the call returns or stores. */
import { optionsIn } from '../../../lib/database/write-options.ts'

export interface OptionCase {
  readonly method: string
  /** Source text, such as `reverse: true`. */
  readonly option: string
  readonly writes: boolean
  /** The call, from its method on, with these options. If it begins with a parenthesis, it is a whole expression. */
  code (options: string): string
}

/** The operations that prepare the data of a case. */
export const FILL = '[0, 1, 2, 3].map(n => ({ type: "put", key: "k" + n, value: String(10 + n) }))'

/** `$` stands for the options. */
export function casesOf (call: string, options: readonly string[], method = call.slice(0, call.indexOf('('))): OptionCase[] {
  const writes = /^(put|del|batch|clear)/.test(method)
  return options.map(option => ({ method, option, writes, code: given => call.replace('$', given) }))
}

const [HEX_KEY, HEX_VALUE, SNAPSHOT] = ['keyEncoding: "hex"', 'valueEncoding: "hex"', 'snapshot']
/** The key `k1` in hexadecimal. */
const K1 = '"6b31"'
export const ABORTED = 'signal: AbortSignal.abort()'
const bounds = ['gt: "k1"', 'gte: "k1"', 'lt: "k2"', 'lte: "k2"', 'limit: 2']

const puts = (key: string): string[] => [
  `put(${key}, "41", { $ })`,
  `batch([{ type: "put", key: ${key}, value: "41" }], { $ })`,
  `batch([{ type: "put", key: ${key}, value: "41", $ }])`,
  `batch().put(${key}, "41", { $ }).write()`
]
const deletions = (key: string): string[] => [
  `del(${key}, { $ })`,
  `batch([{ type: "del", key: ${key} }], { $ })`,
  `batch([{ type: "del", key: ${key}, $ }])`,
  `batch().del(${key}, { $ }).write()`
]

/** The cases that make several calls on one iterator. `open` gives the text that opens it with these options. */
export function iteratorCases (open: (method: string, options: string) => string): OptionCase[] {
  return ['iterator', 'keys', 'values'].flatMap(method => [
    ...casesOf(`(it => (it.seek(${K1}, { $ }), it.all()))(${open(method, '')})`, [HEX_KEY], 'seek'),
    // The signal aborts when the iterator has read ahead.
    ...['next()', 'nextv(9)', 'all()'].flatMap(move => casesOf(
      `((stop, it = ${open(method, '$')}) => it.next().then(() => (stop.abort(), it.${move})))(new AbortController())`,
      ['signal: stop.signal'], method
    ))
  ])
}

/** These close the database, and with it the snapshot, so they come last. `reopen()` is in `database-options.ts`. */
const openingCases = [
  ...casesOf('(reopen(() => db.open({ $ })))', ['passive: true', 'createIfMissing: false', 'errorIfExists: true'], 'open'),
  ...casesOf('(reopen(() => (db.open(), db.deferAsync(async () => {}, { $ }))))', [ABORTED], 'deferAsync'),
  ...casesOf('(reopen(seen => (db.open(), db.defer(() => seen.push("deferred"), { $ }), db.open())))', [ABORTED], 'defer')
]

/** The options of abstract-level. `snapshot` names one from before the data. */
export const levelCases: readonly OptionCase[] = [
  ...['get', 'getSync', 'getMany', 'has', 'hasMany'].flatMap(method => {
    const call = (key: string): string => `${method}(${method.endsWith('Many') ? `[${key}]` : key}, { $ })`
    return [...casesOf(call(K1), [HEX_KEY]), ...casesOf(call('"k1"'), method.startsWith('get') ? [SNAPSHOT, HEX_VALUE] : [SNAPSHOT])]
  }),
  ...['iterator', 'keys', 'values'].flatMap(method => [
    ...casesOf(`${method}({ $ }).all()`, [...bounds, 'reverse: true', SNAPSHOT, ABORTED]),
    ...casesOf(`${method}({ gt: ${K1}, $ }).all()`, [HEX_KEY])
  ]),
  ...casesOf('iterator({ $ }).all()', ['keys: false', 'values: false', HEX_VALUE]),
  ...casesOf('values({ $ }).all()', [HEX_VALUE]),
  ...casesOf('clear({ $ })', [...bounds, SNAPSHOT]),
  ...casesOf('clear({ limit: 1, $ })', ['reverse: true']),
  ...casesOf(`clear({ gt: ${K1}, $ })`, [HEX_KEY]),
  ...puts(K1).flatMap(call => casesOf(call, [HEX_KEY, HEX_VALUE])),
  ...deletions(K1).flatMap(call => casesOf(call, [HEX_KEY])),
  ...iteratorCases((method, options) => `db.${method}({ ${options} })`),
  ...openingCases
]

/** The write options that the library adds. The key `k0` has a TTL, and `sub` is an empty sublevel. */
export const addedCases: readonly OptionCase[] = [
  ...puts('"k0"').flatMap(call => casesOf(call, ['ttlMs: 7_200_000', 'keepTtl: true'])),
  ...casesOf('batch().put("k0", "41").write({ $ })', ['ttlMs: 7_200_000']),
  ...[...puts('"k0"'), ...deletions('"k0"')].flatMap(call => casesOf(call, ['ifAbsent: true', 'ifValue: "other"', 'db: sub', 'sublevel: sub'])),
  ...deletions('"k0"').flatMap(call => casesOf(call.replace('$', 'ifValue: "3130", $'), [HEX_VALUE])),
  ...casesOf('clear({ $ })', ['db: sub', 'sublevel: sub']),
  ...[...puts('"k0"').slice(0, 2), ...deletions('"k0"').slice(0, 2), 'batch().del("k0").write({ $ })']
    .flatMap(call => casesOf(call, ['idempotencyKey: "used"']))
]

/** Each puts a key of its own, which begins with `prefix`. Their effect shows only when the owner of the keys is gone. */
export function ephemeralCases (prefix: string): OptionCase[] {
  return [...puts('KEY'), 'batch().put(KEY, "41").write({ $ })']
    .flatMap((call, i) => casesOf(call.replace('KEY', `"${prefix}${i}"`), ['ephemeral: true']))
}

/** Whether this source text gives the option. */
export const hasOption = (text: string, name: string): boolean => new RegExp(`(^|[{,] )${name}(:|,| }|$)`).test(text)

/** The write options that a call uses, by `writeRules`, and that can change what it does. */
export function usedWriteOptions (call: 'put' | 'del' | 'clear' | 'write'): string[] {
  // `clear()` has no value to encode.
  return optionsIn(call).filter(name => call !== 'clear' || name !== 'valueEncoding')
}
