import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import type { KeyRange } from '../../support/check/history.ts'
import type { SimSettings } from './settings.ts'

/** The sublevel that clients use, and to which some observers keep, and how its keys begin. */
export const SUBLEVEL = 'p'
export const PREFIX = '!p!'
/** Behind all of them. */
export const BEYOND = '!p"'

/** What all keys of the data begin with that a machine holds: nothing, if it holds all. */
export function partOf ({ options }: SimMachine): string {
  return options.sublevel === undefined ? '' : PREFIX
}

/** The keys that clients use: where some hold a part, or write to a sublevel, in it, behind it and before it. */
export function keysOf ({ keys, observers, allCalls }: SimSettings): string[] {
  const prefixes = observers !== null && observers.partial > 0 ? [PREFIX, '', '!a!'] : allCalls ? [PREFIX, ''] : ['']
  return Array.from({ length: keys }, (_, i) => `${prefixes[i % prefixes.length] as string}k${i}`)
}

/** As much of a range as is in the part that a machine holds. */
export function withinPart (machine: SimMachine, range: KeyRange): KeyRange {
  if (partOf(machine) === '') return range
  const { gte = PREFIX, lt = BEYOND, lte, ...rest } = range
  const end = lte === undefined ? lt : `${lte}\0`
  return { ...rest, gte: gte > PREFIX ? gte : PREFIX, lt: end < BEYOND ? end : BEYOND }
}

/** Where an observer holds a part, puts have a TTL for it to copy. It outlasts the run, and level 1 knows none. */
export function ttlOf ({ observers, upgrades }: SimSettings): number | undefined {
  return observers !== null && observers.partial > 0 && upgrades === 0 ? 1e12 : undefined
}
