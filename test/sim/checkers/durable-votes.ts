import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import { appliedKey, copyKey, decodeApplied } from '../../../lib/store/layout.ts'
import type { Change } from '../../support/check/history.ts'
import { sameBytes, toText as textOf } from '../harness/bytes.ts'
import type { Groups } from './groups.ts'
import type { LogRecord } from './log-view.ts'
import { durableLogOf } from './log-view.ts'
import { isObserver } from '../harness/observers.ts'
import type { Holder } from '../harness/population.ts'

/** Where a write is: in the group that begins there and has these bytes. */
interface Place {
  readonly position: number
  readonly first: number
  readonly record: Uint8Array
}

const [applied, copy] = [appliedKey, copyKey].map(toText) as [string, string]
/** What makes the values of clients different is in so many of their first bytes. */
const DISTINCT_BYTES = 40

/** What a write that was called on a machine, at a moment of the history, needs. */
export interface DurabilityRules {
  /** How many others must have it. */
  others (machine: SimMachine, invoked: number): number
  /** Who of them count. */
  holders (machine: SimMachine, invoked: number): readonly Holder[]
}

/**
 * Whenever a write is acknowledged, the node on which it was called and at least so many others as it is set to have it on
 * stable storage, in the log or in the data. It does not matter whether they are up.
 */
export class DurableVotes {
  readonly problems: string[] = []
  readonly #groups: Groups
  readonly #rules: DurabilityRules
  /** For each machine, where its log has, or had, each version of each key. */
  readonly #places = new Map<SimMachine, Map<string, Place>>()

  constructor (groups: Groups, rules: DurabilityRules) {
    this.#groups = groups
    this.#rules = rules
  }

  /** These are written to a log; whether they are durable by now, is another matter. */
  onRecords (machine: SimMachine, records: readonly LogRecord[]): void {
    const places = this.#places.get(machine) ?? new Map<string, Place>()
    this.#places.set(machine, places)
    for (const [first, record] of records) {
      for (const { position, changes } of this.#groups.of(record).writes) {
        const place = { position, first, record }
        for (const { key, value } of changes) {
          if (value !== null) places.set(version(key, textOf(value.subarray(0, DISTINCT_BYTES))), place)
        }
      }
    }
  }

  /** Deletions cannot be told apart, so of a write that only deletes nothing is known. `invoked`: when it was called. */
  onAcknowledged (machine: SimMachine, changes: readonly Change[], invoked: number): void {
    const put = changes.find(change => change.value !== null)
    if (put === undefined) return
    const place = this.#places.get(machine)?.get(version(put.key, (put.value as string).slice(0, DISTINCT_BYTES)))
    // It came with a copy of the data.
    if (place === undefined) return

    const needed = this.#rules.others(machine, invoked)
    const holders = this.#rules.holders(machine, invoked).filter(other => holds(other, place, other.disk === machine.disk && isObserver(machine)))
    const others = holders.filter(({ disk }) => disk !== machine.disk).length
    if (holders.length > others && others >= needed) return
    this.problems.push(`${machine.name} acknowledges a write at position ${place.position}, which only ${holders.map(({ name }) => name).join(', ') || 'nobody'} has on stable storage; ` +
      `it needs ${needed} others`)
  }
}

/** Whether it would be there after a power cut. */
function holds ({ disk }: Holder, { position, first, record }: Place, mayCopy: boolean): boolean {
  // Data that are being copied are of no use to anybody; but to an observer itself, which goes on copying, and answers nothing before it is done.
  if (!mayCopy && disk.durable(copy) !== undefined) return false
  const log = durableLogOf(disk)
  const inLog = log.get(first)
  if (inLog !== undefined && sameBytes(inLog, record)) return true
  // What is applied need not be durable, unless the store or the log says so.
  const state = disk.durable(applied)
  return state !== undefined && Math.max(decodeApplied(state).durable, log.base.position) >= position
}

function version (key: string, value: string): string {
  return `${key}\0${value}`
}
