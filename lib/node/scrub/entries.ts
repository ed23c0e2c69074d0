/** Lists of entries in key order: reading them from the store, their checksum, and the vote on them. */
import { compareBytes, sameBytes, successorOf } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { REPLICATED_RANGES } from '../../store/copy.ts'
import { damageRemedy } from '../../store/store-error.ts'
import type { Store } from '../../store/store.ts'
import { setU32 } from '../../wire/bytes.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { DataEntry } from '../../wire/scrub-messages.ts'

/** Bytes added to each entry's cost, since read time depends mostly on the number of entries. */
const ENTRY_OVERHEAD = 64
const READ_ENTRIES = 250
/** Checksumming yields to the event loop after about this many bytes. */
const TURN_BYTES = 1024 * 1024

export function costOf (entries: readonly DataEntry[]): number {
  return sizeOf(entries) + ENTRY_OVERHEAD * entries.length
}

export function sizeOf (entries: readonly DataEntry[]): number {
  return entries.reduce((bytes, [key, value]) => bytes + key.length + value.length, 0)
}

export function inRange ([from, to]: KeyRange, key: Uint8Array): boolean {
  return compareBytes(key, from) >= 0 && compareBytes(key, to) < 0
}

/** The parts of a range that all replicas have in common, which excludes the node's own records. */
export function replicatedParts ([from, to]: KeyRange): KeyRange[] {
  return REPLICATED_RANGES
    .map(([gte, lt]): KeyRange => [compareBytes(from, gte) > 0 ? from : gte, compareBytes(to, lt) < 0 ? to : lt])
    .filter(part => compareBytes(...part) < 0)
}

/**
 * Reads the first entries of a range, at least one, up to a cost of `costMax`. `end` is their exclusive bound. After
 * `costEnough`, it stops at the store's next chunk boundary, so that no entry is read twice.
 */
export async function readEntries (
  store: Store, range: KeyRange, costMax: number, costEnough = Infinity
): Promise<{ entries: DataEntry[], end: Uint8Array }> {
  const entries: DataEntry[] = []
  let cost = 0
  for (const part of replicatedParts(range)) {
    for await (const chunk of store.entries({ gte: part[0], lt: part[1] }, READ_ENTRIES)) {
      for (const entry of chunk) {
        const [key, value] = entry
        const previous = entries[entries.length - 1]?.[0]
        if (previous === undefined ? !inRange(part, key) : compareBytes(previous, key) >= 0) throw disorderError()
        cost += key.length + value.length + ENTRY_OVERHEAD
        if (cost > costMax && previous !== undefined) return { entries, end: key }
        entries.push(entry)
      }
      if (cost >= costEnough) return { entries, end: successorOf((entries.at(-1) as DataEntry)[0]) }
    }
  }
  return { entries, end: range[1] }
}

function disorderError (): ReplicatorError {
  const message = `The store returns its keys out of order. This node has stopped. ${damageRemedy}`
  return new ReplicatorError(codes.corruption, message)
}

/** The CRC-32C of the entries, each as the lengths of its key and its value, the key, and the value. */
export async function checksumOf (entries: readonly DataEntry[], nextTurn: () => Promise<void>): Promise<number> {
  const lengths = new Uint8Array(8)
  let crc = 0
  let bytes = 0
  for (const [key, value] of entries) {
    setU32(lengths, 0, key.length)
    setU32(lengths, 4, value.length)
    crc = crc32c(key, crc32c(lengths, crc))
    for (let at = 0; at < value.length; at += TURN_BYTES) {
      const slice = value.length > TURN_BYTES ? value.subarray(at, at + TURN_BYTES) : value
      crc = crc32c(slice, crc)
      if ((bytes += slice.length) < TURN_BYTES) continue
      bytes = 0
      await nextTurn()
    }
  }
  return crc
}

/** Calls `visit` for each key of several sorted lists, in order, with the item that each list has for it. */
export function mergeJoin<Item extends readonly [Uint8Array, ...unknown[]]> (
  lists: ReadonlyArray<readonly Item[]>, visit: (key: Uint8Array, items: Array<Item | undefined>) => void
): void {
  const next = lists.map(() => 0)
  for (;;) {
    const heads = lists.map((list, i) => list[next[i] as number])
    let key: Uint8Array | null = null
    for (const head of heads) if (head !== undefined && (key === null || compareBytes(head[0], key) < 0)) key = head[0]
    if (key === null) return
    const lowest = key
    const items = heads.map(head => head !== undefined && isSame(head[0], lowest) ? head : undefined)
    for (const [i, item] of items.entries()) if (item !== undefined) (next[i] as number)++
    visit(key, items)
  }
}

/** A key on which a majority agrees, and some members do not. */
export interface Outvoted {
  readonly key: Uint8Array
  /** The majority's value; undefined if the majority lacks the key. */
  readonly value: Uint8Array | undefined
  readonly members: readonly MemberId[]
}

export interface VoteResult {
  readonly outvoted: readonly Outvoted[]
  /** Keys on which members differ without a majority. */
  readonly disputed: readonly Uint8Array[]
}

/**
 * Takes a majority vote on each key that differs. The replicas must cover the same range at the same position.
 * `unconfirmed` members can be outvoted, but have no vote.
 */
export function vote (
  replicas: ReadonlyMap<MemberId, readonly DataEntry[]>, majority: number, unconfirmed: ReadonlySet<MemberId>
): VoteResult {
  const members = [...replicas.keys()]
  const votes = members.map(id => !unconfirmed.has(id))
  const outvoted: Outvoted[] = []
  const disputed: Uint8Array[] = []
  mergeJoin([...replicas.values()], (key, entries) => {
    const values = entries.map(entry => entry?.[1])
    if (values.every(value => isSame(value, values[0]))) return
    const ballots = values.filter((_, i) => votes[i])
    const winner = values.findIndex(value => ballots.filter(other => isSame(value, other)).length >= majority)
    const value = values[winner]
    if (winner === -1) disputed.push(key)
    else outvoted.push({ key, value, members: members.filter((_, i) => !isSame(values[i], value)) })
  })
  return { outvoted, disputed }
}

export function areSameEntries (a: readonly DataEntry[], b: readonly DataEntry[]): boolean {
  return a.length === b.length && a.every(([key, value], i) => isSame(key, b[i]?.[0]) && isSame(value, b[i]?.[1]))
}

function isSame (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && sameBytes(a, b))
}
