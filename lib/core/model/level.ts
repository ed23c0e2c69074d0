/**
 * A level says which messages, records and entries the nodes of a cluster use. A node knows all levels up to its own; a
 * cluster works at the lowest that its members know, and says so in its view. See `spec/protocol.md`, "Levels".
 */
export const NEWEST_LEVEL = 2

/** The versions of the application's data that one node can read and write. */
export interface Schema {
  readonly newest: number
  readonly oldest: number
}

/** A node that says nothing of it has always had one version. */
export const firstSchema: Schema = { newest: 1, oldest: 1 }
