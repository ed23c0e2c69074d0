import { fixedLimits } from '../../config/limits.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { Address, Session } from '../network.ts'
import { isAt } from '../peer-address.ts'
import { sameAddress } from '../../wire/identity.ts'

// Which addresses a node dials. The rules are in `spec/wire.md`, "Addresses".

/** Bounds how many addresses peers can make this node dial. No cluster needs more. */
export const ADDRESSES_MAX = fixedLimits.addresses.value

/** A node's last known address. `id` is null if the address was stored earlier, or only advertised. */
export interface KnownAddress {
  readonly address: Address
  readonly id: MemberId | null
}

/** Each source replaces its own list as a whole. */
export interface Sources {
  readonly configured: readonly Address[]
  /** The last result for each DNS name. */
  readonly dns: readonly Address[]
  /** The last ADDRESSES message of each connected peer. */
  readonly advertised: readonly Address[]
  /** The addresses at which peers were last seen, newest first. */
  readonly remembered: readonly KnownAddress[]
}

export interface DialContext {
  readonly self: MemberId
  readonly own: Address | null
  /** The members of the newest known view, if any. */
  readonly members: readonly MemberId[] | null
  readonly sessions: ReadonlyArray<Pick<Session, 'address' | 'peer'>>
  /** Returns 0 unless `failAfter` consecutive dials have failed. Later failures get higher numbers. */
  failedAt (address: Address): number
}

/** The addresses to dial. If there are too many, those that have failed take turns. */
export function toDial ({ configured, dns, advertised, remembered }: Sources, context: DialContext): Address[] {
  const { own, sessions, failedAt } = context
  const places = toRemember(remembered, context)
  const learned = distinct([
    ...places.filter(({ id }) => isMemberOrConnected(id, context)).map(({ address }) => address),
    ...dns,
    // The address that a connected peer announces may be unreachable from here.
    ...distinct(advertised).filter(address => !sessions.some(session => isAt(session, address))),
    ...places.map(({ address }) => address)
  ]).filter(address => !sameAddress(address, own))
  return distinct([...configured, ...learned.sort((a, b) => failedAt(a) - failedAt(b))]).slice(0, ADDRESSES_MAX)
}

/** Prunes the remembered addresses. A failed one is kept only while a missing member may return there. */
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

export function isMemberOrConnected (id: MemberId | null, context: DialContext): boolean {
  return id !== null && (context.members?.includes(id) === true || isConnected(id, context))
}

function isConnected (id: MemberId, { sessions }: DialContext): boolean {
  return sessions.some(({ peer }) => peer.id === id)
}

/** Removes duplicates, keeping the order. */
export function distinct (addresses: readonly Address[]): Address[] {
  return [...new Map(addresses.map(address => [keyOf(address), address])).values()]
}

/** Not `hostAndPort()`: checksums of these keys are stored. */
export function keyOf ({ host, port }: Address): string {
  return `${host}:${port}`
}
