/**
 * An option of a client's iterator, with a `CarriedTtls`: the node sends each entry's TTL with it. It is no symbol,
 * because abstract-level drops those.
 */
export const CARRIED_TTLS = 'quorum-level.carried'

export interface CarriedTtls {
  /** Called for each entry that expires, before the iterator yields it. TTLs count from the iterator's opening. */
  add (key: Uint8Array, ttlMs: number): void
}

/** A property of a database that shows the keys of another one: that other one, which knows their TTLs. */
export const TTL_SOURCE: unique symbol = Symbol.for('quorum-level.ttl-source')
