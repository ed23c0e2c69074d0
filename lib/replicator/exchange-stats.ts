import type { SecretUse } from '../net/network.ts'

/** One exchange, as this node sees it. Only plain data: the monitor sends it as JSON. */
export interface ExchangeStats {
  name: string
  site: string
  direction: 'both' | 'push' | 'pull'
  /**
   * `'starting'`: it has not caught up with the local writes yet. `'held'`: it waits for `accept()` or `reset()`.
   * `'stopped'`: it, or the database, is closed.
   */
  status: 'starting' | 'running' | 'held' | 'stopped'
  /** The number of keys with a value. `conflicts` counts the keys in conflict, including deleted ones. */
  keys: number
  conflicts: number
  /** Deleted and expired keys that are remembered. */
  tombstones: number
  /**
   * The number of keys whose versions from other sites are not visible yet, because local writes keep overwriting them.
   */
  pending: number
  /** The size of the version vector. */
  writers: number
  /** The highest lag of its links. On an eventual node, also how long a write has been on no other node. */
  lagMs: number
  /** How many errors it has reported since it started. */
  errors: number
  /** The exchange's current error, or else that of one of its links. */
  error: { code: string, message: string } | null
  links: LinkStats[]
  /**
   * The other sites that this node has met on a stream, or whose files it has seen in the folder, by name; at most
   * 1,000. It stays empty if the folder is mistyped.
   */
  sites: SiteStats[]
  /** The usage of each entry of the exchange's option `secret`, in order. */
  secrets: SecretUse[]
}

/** Another site of an exchange. */
export interface SiteStats {
  site: string
  /**
   * When the site last answered on a stream, or a file with its new writes arrived, in milliseconds since 1970. Null if
   * not since this node started. A folder shows only sites that write.
   */
  lastHeard: number | null
}

/** The other side of an exchange: a folder, a peer that is dialled, or an inbound connection. */
export interface LinkStats {
  kind: 'folder' | 'stream'
  /** The folder, or `host:port`; may be empty for an inbound connection. */
  to: string
  /** The site at the other end of a stream, once that is known. */
  site: string | null
  connected: boolean
  /** The last contact with the other side, in milliseconds since 1970; null if none since this node started. */
  lastContact: number | null
  /** How many writes the other side is not known to have; null if nothing is known of it. */
  unsent: number | null
  /** How long the oldest unsent write has waited, at most since this node started. */
  lagMs: number
  error: { code: string, message: string } | null
}
