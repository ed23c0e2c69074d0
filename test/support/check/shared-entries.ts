import type { Batch, History, LogEntry, Operation } from './history.ts'
import { netChanges, observationsOf, versionOf } from './history.ts'

export interface SharedEntry extends LogEntry {
  /** How many clients have a receipt in this entry. */
  readonly clients: number
}

type State = ReadonlyMap<string, string | null>

/**
 * A node may chain the transactions of several clients into one entry, which holds only the last value of each key.
 * See "Transactions" in `spec/protocol.md`. This gives each of them an entry of its own, also one whose writes were all
 * overwritten. An entry stays whole unless a sequence of concurrent transactions, at most one for each receipt,
 * explains all their reads and exactly its changes.
 */
export function splitSharedEntries (history: History, log: readonly SharedEntry[], keys: readonly string[]): LogEntry[] {
  const positions = new Map(log.flatMap(({ position, changes }) =>
    changes.flatMap(({ key, value }) => value === null ? [] : [[versionOf(key, value), position] as const])))
  const positionOf = ({ changes }: Batch): number | undefined =>
    changes.flatMap(({ key, value }) => value === null ? [] : positions.get(versionOf(key, value)) ?? [])[0]
  const unplaced = new Set(history.filter((each): each is Batch => each.kind === 'batch' && each.reads !== undefined && each.outcome !== 'aborted'))
  let state: State = new Map(keys.map(key => [key, null]))
  return log.flatMap((entry): LogEntry[] => {
    const { position, clients } = entry
    const candidates = clients < 2 ? [] : [...unplaced].filter(each => (positionOf(each) ?? position) === position)
    // An acknowledged transaction needs a place. One with an unknown outcome gets a place only if another has read it.
    const [chain = []] = [...chainsOf([], candidates, state, clients)].filter(each => explains(each, entry))
      .sort((a, b) => acknowledged(b) - acknowledged(a) || a.length - b.length)
    state = after(state, entry)
    for (const each of chain) unplaced.delete(each)
    return chain.length < 2 ? [entry] : chain.map(({ id, changes }) => ({ position, write: id, changes }))
  })
}

function * chainsOf (chain: Batch[], candidates: readonly Batch[], state: State, lengthMax: number): Generator<Batch[]> {
  yield chain
  if (chain.length === lengthMax) return
  for (const next of candidates) {
    if (!observationsOf(next, new Set(state.keys())).every(({ key, value }) => state.get(key) === value)) continue
    const others = candidates.filter(each => each.client !== next.client && !precedes(each, next) && !precedes(next, each))
    yield * chainsOf([...chain, next], others, after(state, next), lengthMax)
  }
}

function explains (chain: readonly Batch[], { changes }: LogEntry): boolean {
  const net = netChanges(chain.flatMap(each => each.changes))
  return net.length === changes.length && net.every(({ key, value }) => changes.some(each => each.key === key && each.value === value))
}

const after = (state: State, { changes }: Batch | LogEntry): State => new Map([...state, ...changes.map(({ key, value }) => [key, value] as const)])
const precedes = (a: Operation, b: Operation): boolean => a.outcome === 'ok' && a.completed < b.invoked
const acknowledged = (chain: readonly Batch[]): number => chain.filter(({ outcome }) => outcome === 'ok').length
