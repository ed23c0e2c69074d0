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
  /** How many keys have a value; how many of them, or of the deleted ones, are in conflict. */
  keys: number
  conflicts: number
  /** Deleted and expired keys that are remembered. */
  tombstones: number
  /** Keys whose imported versions are not visible yet, because they are written here all the time. */
  pending: number
  /** The size of the version vector. */
  writers: number
  /** The highest of its links. On an eventual node, also how long a write has been on no other node. */
  lagMs: number
  /** How many errors it has reported since it started. */
  errors: number
  /** Why it does not work now, or else the error of one of its links. */
  error: { code: string, message: string } | null
  links: LinkStats[]
  /**
   * The other sites that this node has met on a stream, or whose files it has seen in the folder, by name; at most
   * 1,000. It stays empty if the folder is mistyped.
   */
  sites: SiteStats[]
  /** One for each entry of its option `secret`, in that order. */
  secrets: SecretUse[]
}

/** Another site of an exchange. */
export interface SiteStats {
  site: string
  /**
   * When it last answered on a stream, or a file with new writes of it arrived, in milliseconds since 1970. Null: not
   * since this node started. A site that writes nothing is not heard through a folder.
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
  /** In milliseconds since 1970; null: never since this node started. */
  lastContact: number | null
  /** How many writes the other side is not known to have; null if nothing is known of it. */
  unsent: number | null
  /** For how long the oldest of these has waited, at most since this node started. */
  lagMs: number
  error: { code: string, message: string } | null
}
