/** One call for each option of each method, on data where the option changes what the call returns or stores. */

export interface OptionCase {
  readonly method: string
  /** Source text, such as `reverse: true`. */
  readonly option: string
  readonly writes: boolean
  /** The call, from its method on, with these options. */
  code (options: string): string
}

/** The operations that prepare the data of a case. */
export const FILL = '[0, 1, 2, 3].map(n => ({ type: "put", key: "k" + n, value: String(10 + n) }))'

/** `$` stands for the options. */
export function casesOf (call: string, options: readonly string[]): OptionCase[] {
  const method = call.slice(0, call.indexOf('('))
  const writes = /^(put|del|batch|clear)/.test(method)
  return options.map(option => ({ method, option, writes, code: given => call.replace('$', given) }))
}

const [HEX_KEY, HEX_VALUE, SNAPSHOT] = ['keyEncoding: "hex"', 'valueEncoding: "hex"', 'snapshot']
/** The key `k1` in hexadecimal. */
const K1 = '"6b31"'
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

/** The options of abstract-level. `snapshot` names one from before the data. */
export const levelCases: readonly OptionCase[] = [
  ...['get', 'getSync', 'getMany', 'has', 'hasMany'].flatMap(method => {
    const call = (key: string): string => `${method}(${method.endsWith('Many') ? `[${key}]` : key}, { $ })`
    return [...casesOf(call(K1), [HEX_KEY]), ...casesOf(call('"k1"'), method.startsWith('get') ? [SNAPSHOT, HEX_VALUE] : [SNAPSHOT])]
  }),
  ...['iterator', 'keys', 'values'].flatMap(method => [
    ...casesOf(`${method}({ $ }).all()`, [...bounds, 'reverse: true', SNAPSHOT, 'signal: AbortSignal.abort()']),
    ...casesOf(`${method}({ gt: ${K1}, $ }).all()`, [HEX_KEY])
  ]),
  ...casesOf('iterator({ $ }).all()', ['keys: false', 'values: false', HEX_VALUE]),
  ...casesOf('values({ $ }).all()', [HEX_VALUE]),
  ...casesOf('clear({ $ })', [...bounds, SNAPSHOT]),
  ...casesOf('clear({ limit: 1, $ })', ['reverse: true']),
  ...casesOf(`clear({ gt: ${K1}, $ })`, [HEX_KEY]),
  ...puts(K1).flatMap(call => casesOf(call, [HEX_KEY, HEX_VALUE])),
  ...deletions(K1).flatMap(call => casesOf(call, [HEX_KEY]))
]

/** The write options that the library adds. The key `k0` has a TTL, and `sub` is an empty sublevel. */
export const addedCases: readonly OptionCase[] = [
  ...puts('"k0"').flatMap(call => casesOf(call, ['ttlMs: 7_200_000', 'keepTtl: true'])),
  ...casesOf('batch().put("k0", "41").write({ $ })', ['ttlMs: 7_200_000']),
  ...[...puts('"k0"'), ...deletions('"k0"')].flatMap(call => casesOf(call, ['ifAbsent: true', 'ifValue: "other"', 'db: sub', 'sublevel: sub'])),
  ...casesOf('clear({ $ })', ['db: sub', 'sublevel: sub']),
  ...[...puts('"k0"').slice(0, 2), ...deletions('"k0"').slice(0, 2), 'batch().del("k0").write({ $ })']
    .flatMap(call => casesOf(call, ['idempotencyKey: "used"']))
]
