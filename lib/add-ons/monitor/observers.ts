import type { PeerStats } from '../../replicator/stats.ts'
import { counted, decimal } from './format.ts'

/** How far a connected observer is behind the node that was asked. */
export interface ObserverLag {
  id: string
  name: string
  /** How many log positions the observer lacked at its last report; null if it has reported none. */
  behind: number | null
}

const OBSERVERS_SHOWN = 20

/** Sorts the observers by descending lag. */
export function lagsOf (
  observers: readonly PeerStats[],
  committed: number,
  nameOf: (id: string) => string
): ObserverLag[] {
  const behind = (applied: number): number | null => applied === 0 ? null : Math.max(0, committed - applied)
  return observers
    .map(({ id, applied }) => ({ id, name: nameOf(id), behind: behind(applied) }))
    .sort((a, b) => (b.behind ?? committed) - (a.behind ?? committed))
}

/** For example "2 connected observers: web1 (behind by 120), web2 (up to date)". */
export function describeObservers (lags: readonly ObserverLag[], noun: string): string {
  const shown = lags.slice(0, OBSERVERS_SHOWN).map(({ name, behind }) =>
    `${name} (${behind === null ? 'no position yet' : behind === 0 ? 'up to date' : `behind by ${decimal(behind)}`})`)
  return `${counted(lags.length, noun)}: ${shown.join(', ')}${lags.length > OBSERVERS_SHOWN ? ', …' : ''}`
}
