/**
 * Checks the options of abstract-level's methods. A foreign name passes, since hooks and stores may use it, unless it
 * is a near miss of one of ours. One of ours passes only where it takes effect.
 */
import { assertConfined, spanOf } from '../base/options.ts'
import type { Place } from './write-options.ts'
import { isSet, writeRules } from './write-options.ts'

/** Why an option of ours is refused in a place, by its name. */
type Refusals = ReadonlyMap<string, string>

const subjects: Record<Place, string> = {
  put: 'A write',
  operation: 'An operation of a batch',
  del: 'A deletion',
  clear: 'clear()',
  write: 'write() of a chained batch',
  read: 'A read',
  sublevel: 'A database or sublevel'
}

function refusalsIn (place: Place): Refusals {
  const misplaced = Object.entries(writeRules).filter(([, { places }]) => !places.includes(place))
  return new Map(misplaced.map(([name, { advice }]) => [name, advice]))
    .set('timeoutMs', 'give it to transaction(), or set the timeout of the node or client')
}

const refusals = Object.fromEntries(Object.keys(subjects).map(place => [place, refusalsIn(place as Place)])) as
  Record<Place, Refusals>

/** Other libraries' names for our options. */
const synonyms = [[/^(ttl(s|secs?|seconds|millis)?|expires?in(ms)?)$/, 'ttlMs'], [/^idem/, 'idempotencyKey']] as const

/** The foreign names that have passed. */
const harmless = new Set(['type', 'key', 'value'])
const HARMLESS_MAX = 256

/** The option of ours that a foreign name was probably meant to be. The shorter that is, the less may differ. */
function meantBy (name: string): string | undefined {
  const plain = name.toLowerCase().replaceAll(/[-_]/g, '')
  const isNear = (ours: string): boolean => spanOf(plain, ours.toLowerCase()) <= Math.min(2, ours.length / 3)
  return synonyms.find(([pattern]) => pattern.test(plain))?.[1] ?? Object.keys(writeRules).find(isNear)
}

/**
 * Throws a TypeError for an option that would be ignored in this place. `inherited` has the options of the call that an
 * operation belongs to, which are checked by themselves.
 */
export function checkOptions (place: Place, options: object, inherited?: object): void {
  for (const name in options) {
    // Each call that passes through a sublevel has these two.
    if ((name === 'keyEncoding' || name === 'valueEncoding') && place !== 'write') continue
    if (harmless.has(name) || !isSet(options, name)) continue
    if (inherited !== undefined && name in inherited && Reflect.get(options, name) === Reflect.get(inherited, name)) {
      continue
    }
    const advice = refusals[place].get(name)
    // A `write` event copies a call's options into each operation, and a listener may pass those operations on.
    if (advice !== undefined && 'encodedKey' in options) continue
    if (advice !== undefined) throw new TypeError(`${subjects[place]} takes no '${name}': ${advice}`)
    if (name === 'tx') assertNoTransaction(options, inherited)
    else if (!Object.hasOwn(writeRules, name)) assertNoNearMiss(place, name)
  }
}

function assertNoNearMiss (place: Place, name: string): void {
  const meant = meantBy(name)
  if (meant === undefined) {
    if (harmless.size < HARMLESS_MAX) harmless.add(name)
    return
  }
  const advice = refusals[place].get(meant)
  const hint = advice === undefined ? `did you mean '${meant}'?` : `for '${meant}', ${advice}`
  throw new TypeError(`${subjects[place]} has no option '${name}': ${hint}`)
}

/**
 * Tables and queues join a transaction through `tx`, but a database's call would run outside of it. Any other value of
 * `tx` may be meant for a hook, and a call that a transaction makes itself has that transaction as its `snapshot`.
 */
function assertNoTransaction (options: any, call: any = options): void {
  if (typeof options.tx.timeLeft !== 'function' || call.snapshot?.view !== undefined) return
  throw new TypeError("A database takes no 'tx': call the method of tx instead, as in tx.put(key, value, { db })")
}

/** Checks the options of `clear()`, which deletes everything if it ignores those that were meant to narrow it. */
export function checkClearOptions (options: object): void {
  checkOptions('clear', options)
  assertConfined(options)
  const name = ['prefix', 'start', 'end'].find(name => isSet(options, name))
  if (name !== undefined) throw new TypeError(`clear() has no option '${name}': use 'gte' and 'lt', or a sublevel`)
}

const NO_CALLBACK = 'A callback is never called: await the promise that the method returns'

/** `close()` goes ahead despite a callback, as the test suite of abstract-level expects. */
export function warnOfCallback (logger: { warn (warning: string): void } | undefined, argument: unknown): void {
  if (typeof argument === 'function') logger?.warn(NO_CALLBACK)
}

/** Throws a TypeError if one of the last arguments of a method is a levelup-style callback. */
export function assertNoCallback (options: unknown, last?: unknown): void {
  if (typeof options === 'function' || typeof last === 'function') throw new TypeError(NO_CALLBACK)
}

/** Checks the last arguments of a method of abstract-level, which ignores options that are not an object. */
export function checkArguments (place: Place | null, options: unknown, last?: unknown): void {
  assertNoCallback(options, last)
  if (place === null || typeof options !== 'object' || options === null) return
  if (place === 'clear') checkClearOptions(options)
  else checkOptions(place, options)
}

/** Like `checkArguments()`, for an asynchronous method. Returns the rejection, or null if the arguments are valid. */
export function refusalOf (place: Place | null, options: unknown, last?: unknown): Promise<never> | null {
  try {
    checkArguments(place, options, last)
    return null
  } catch (error) {
    return Promise.reject(error)
  }
}
