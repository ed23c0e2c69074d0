import type { MemberId } from '../../core/model/entry.ts'
import type { Sighting } from '../../store/layout.ts'
import { nonceBytes } from '../../wire/identity.ts'
import type { Identity } from '../network.ts'
import type { ObserverRecords } from './extensions.ts'
import type { LinkEvents } from './owner.ts'
import { checksumOf } from './placement.ts'

/** Of the id under which a name is stored. The ids of nodes are random, so none begins like this. */
const PREFIX = 'f'.repeat(24)
/** Further names are not recorded. None is evicted, so observers that come and go cause no more writes. */
const NAMES_MAX = 64

/**
 * The names of the observers that have connected to this node, so that its monitor can tell that one is gone. By name,
 * because an observer in memory has a new id at each start. Stored as sightings, which every release can read.
 */
export class KnownObservers implements ObserverRecords {
  readonly #keys = new Set<string>()
  readonly #events: Pick<LinkEvents, 'onSighting'>

  constructor (events: Pick<LinkEvents, 'onSighting'>) {
    this.#events = events
  }

  load (sightings: Map<MemberId, Sighting>): void {
    for (const key of sightings.keys()) {
      if (!key.startsWith(PREFIX)) continue
      this.#keys.add(key)
      sightings.delete(key)
    }
  }

  onSession ({ observer, name }: Identity): void {
    if (!observer || this.#keys.size >= NAMES_MAX || this.#keys.has(keyOf(name))) return
    this.#keys.add(keyOf(name))
    this.#events.onSighting(keyOf(name), { start: 1, nonce: '00'.repeat(nonceBytes), order: 0 })
  }

  hasOtherThan (names: readonly string[]): boolean {
    const present = new Set(names.map(keyOf))
    return [...this.#keys].some(key => !present.has(key))
  }
}

function keyOf (name: string): string {
  return PREFIX + checksumOf(name)
}
