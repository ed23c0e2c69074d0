import type { MemberId } from '../../core/model/entry.ts'
import { SCRUB_LEVEL } from '../../core/model/level.ts'
import type { Sighting } from '../../store/layout.ts'
import { nonceBytes } from '../../wire/identity.ts'
import { decodeNotice, encodeNotice } from './json-notices.ts'
import type { ScrubMessage } from '../../wire/scrub-messages.ts'
import type { Identity } from '../network.ts'
import type { ExtensionHost, ObserverRecords } from './extensions.ts'
import { checksumOf } from './placement.ts'

/** The prefix of the pseudo node id under which an observer's name is stored. Node ids are random, so none collides. */
const PREFIX = 'f'.repeat(24)
/** Further names are not recorded. None is evicted, so observers that come and go cause no more writes. */
const NAMES_MAX = 64
/**
 * The kind declared for an observer name. The stored number only rises, so a one-off script with the same name cannot
 * hide that a permanent observer is down.
 */
const kinds = { undeclared: 1, oneOff: 2, permanent: 3 } as const

/**
 * The names of the observers that have connected to this node, so that its monitor can tell that one is gone. It
 * records names, because an observer in memory has a new id at each start. They are stored as `Sighting` records, like
 * peers' incarnations, which every release can read. On an observer, it declares to each peer whether this node is
 * permanent. See `spec/monitor.md`.
 */
export class KnownObservers implements ObserverRecords {
  readonly #kinds = new Map<string, number>()
  readonly #host: ExtensionHost
  #isPermanent: boolean

  constructor (host: ExtensionHost) {
    this.#host = host
    this.#isPermanent = host.settings.name !== '' || host.settings.address !== null
  }

  load (sightings: Map<MemberId, Sighting>): void {
    for (const [key, { start }] of sightings) {
      if (!key.startsWith(PREFIX)) continue
      this.#kinds.set(key, start)
      sightings.delete(key)
    }
  }

  onSession (peer: Identity): void {
    this.#record(peer, kinds.undeclared)
    this.#declareTo(peer.id)
  }

  onNotice (peer: Identity, message: ScrubMessage): void {
    const permanent = decodeNotice('observer', message)?.permanent
    if (typeof permanent === 'boolean') this.#record(peer, permanent ? kinds.permanent : kinds.oneOff)
  }

  onMonitor (): void {
    if (this.#isPermanent) return
    this.#isPermanent = true
    for (const peer of this.#host.links.keys()) this.#declareTo(peer)
  }

  /** Also true if the record is full, since it may then lack a name. */
  hasOtherThan (names: readonly string[]): boolean {
    return this.#kinds.size >= NAMES_MAX || this.#kindsExcept(names).length > 0
  }

  expectsOtherThan (names: readonly string[]): boolean {
    return this.#kindsExcept(names).some(kind => kind !== kinds.oneOff)
  }

  #kindsExcept (names: readonly string[]): number[] {
    const present = new Set(names.map(keyOf))
    return [...this.#kinds].flatMap(([key, kind]) => present.has(key) ? [] : kind)
  }

  #record ({ observer, name }: Identity, kind: number): void {
    if (!observer) return
    const key = keyOf(name)
    const before = this.#kinds.get(key)
    if (before === undefined ? this.#kinds.size >= NAMES_MAX : before >= kind) return
    this.#kinds.set(key, kind)
    this.#host.events.onSighting(key, { start: kind, nonce: '00'.repeat(nonceBytes), order: 0 })
  }

  #declareTo (peer: MemberId): void {
    const { settings, links, events } = this.#host
    const link = links.get(peer)
    if (settings.role !== 'observer' || link === undefined || link.session.version < SCRUB_LEVEL) return
    link.outbox.push(encodeNotice('observer', { permanent: this.#isPermanent }))
    events.onOutput()
  }
}

function keyOf (name: string): string {
  return PREFIX + checksumOf(name)
}
