import { fixedLimits } from '../../config/limits.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { Address, Session } from '../network.ts'
import { isAt } from '../peer-address.ts'
import { sameAddress } from '../../wire/identity.ts'

// Which addresses a node dials. The rules are in `spec/wire.md`, "Addresses".

/** More addresses than a cluster has; a bound on what peers can make us dial. */
export const ADDRESSES_MAX = fixedLimits.addresses.value

/** Where a node was. `id` is null if that was in an earlier run, or if the last peer only advertised it. */
export interface KnownAddress {
  readonly address: Address
  readonly id: MemberId | null
}

/** Each source replaces its own list as a whole. */
export interface Sources {
  readonly configured: readonly Address[]
  /** The last answer for each name. */
  readonly dns: readonly Address[]
  /** The last ADDRESSES message of each connected peer. */
  readonly advertised: readonly Address[]
  /** Newest first. */
  readonly remembered: readonly KnownAddress[]
}

/** What a node knows of its cluster and its connections. */
export interface DialContext {
  readonly self: MemberId
  readonly own: Address | null
  /** Of the newest known view; null if there is none. */
  readonly members: readonly MemberId[] | null
  readonly sessions: ReadonlyArray<Pick<Session, 'address' | 'peer'>>
  /** 0 unless `failAfter` attempts in a row have failed there; else higher for a later failure. */
  failedAt (address: Address): number
}

/** The addresses to dial. If there are too many, those that have failed take turns. */
export function toDial ({ configured, dns, advertised, remembered }: Sources, context: DialContext): Address[] {
  const { own, sessions, failedAt } = context
  const places = toRemember(remembered, context)
  const learned = distinct([
    ...places.filter(({ id }) => isMemberOrConnected(id, context)).map(({ address }) => address),
    ...dns,
    // There may be no route from here to where a connected peer says it is.
    ...distinct(advertised).filter(address => !sessions.some(session => isAt(session, address))),
    ...places.map(({ address }) => address)
  ]).filter(address => !sameAddress(address, own))
  return distinct([...configured, ...learned.sort((a, b) => failedAt(a) - failedAt(b))]).slice(0, ADDRESSES_MAX)
}

/** The places that are still of use: one that has failed is kept only while a missing member may come back there. */
export function toRemember (remembered: readonly KnownAddress[], context: DialContext): KnownAddress[] {
  const { self, members, failedAt } = context
  const missing = members?.filter(id => id !== self && !isConnected(id, context))
  const isAwaited = (id: MemberId | null): boolean =>
    missing === undefined || (id === null ? missing.length > 0 : missing.includes(id))
  return remembered
    .filter(({ address, id }) => id !== self && (failedAt(address) === 0 || isAwaited(id)))
    .sort((a, b) => Number(isMemberOrConnected(b.id, context)) - Number(isMemberOrConnected(a.id, context)))
    .slice(0, ADDRESSES_MAX)
}

/** Whether a node is a member or connected. */
export function isMemberOrConnected (id: MemberId | null, context: DialContext): boolean {
  return id !== null && (context.members?.includes(id) === true || isConnected(id, context))
}

function isConnected (id: MemberId, { sessions }: DialContext): boolean {
  return sessions.some(({ peer }) => peer.id === id)
}

/** Each address once, in the order of their first occurrences. */
export function distinct (addresses: readonly Address[]): Address[] {
  return [...new Map(addresses.map(address => [keyOf(address), address])).values()]
}

/** Not `hostAndPort()`: checksums of these keys are stored. */
export function keyOf ({ host, port }: Address): string {
  return `${host}:${port}`
}
