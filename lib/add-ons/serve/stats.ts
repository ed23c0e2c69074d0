/** The result of a client server's `stats()`. The counts begin with `serve()`. */
export interface ClientStats {
  /** The clients that are connected now. */
  clients: number
  /** The connections that were accepted. */
  connections: number
  /** The calls that were received. One call may carry many reads or writes. */
  calls: number
  /** The calls that are not answered yet. */
  pending: number
  /** The open iterators, snapshots, feeds and transactions. */
  handles: number
  /** The connections and calls that were refused: for a wrong secret, for missing rights, at a limit, or not ready. */
  refusals: { secret: number, rights: number, limit: number, notReady: number }
  /** For each entry of the option `clients`, how many are connected with it. */
  secrets: Array<{ clients: number }>
}

/** The running servers, by database. */
export const clientServers =
  new WeakMap<object, { stats (): ClientStats, host: { mergedWrites: number }, roots: string[] }>()

/** Lists the sublevel prefixes to which the replicator's clients are confined. */
export function clientRootsOf (replicator: { readonly db: unknown }): string[] {
  return clientServers.get(replicator.db as object)?.roots ?? []
}

/** The statistics of the `serve()` of this replicator; null if it serves no clients. */
export function clientStatsOf (replicator: { readonly db: unknown }): ClientStats | null {
  return clientServers.get(replicator.db as object)?.stats() ?? null
}

export function mergedWritesOf (replicator: { readonly db: unknown }): number {
  return clientServers.get(replicator.db as object)?.host.mergedWrites ?? 0
}
