/**
 * This folder declares the replicator's options (here) and limits (`limits.ts`). `lib/replicator/read-options.ts`
 * validates the options into `Settings`.
 */
import type { ListenOptions } from 'node:net'
import type { Duplex } from 'node:stream'
import type { AutopilotConfig } from '../core/model/autopilot.ts'
import type { Schema } from '../core/model/level.ts'
import type { Address } from '../wire/identity.ts'
import type { TlsOption } from './tls-options.ts'
import type { TlsSource } from './tls-source.ts'

/** A DNS name for discovering peers: all addresses of a host at one port, or all SRV targets. */
export type PeerName =
  | { readonly dns: string, readonly port: number }
  | { readonly srv: string }

/** Dials a peer: like `net.connect(port, host)`. May return a promise. The stream need not emit `connect`. */
export type Transport = (port: number, host: string) => Duplex | Promise<Duplex>

/**
 * `'db1:3000'`, `'[::1]:3000'`, or `{ host, port }`. A port may be a string of digits, as in an environment variable.
 */
export type PeerAddress = string | { readonly host: string, readonly port: number | string }

/** A port, or the options of `net.Server#listen()`. */
export type ListenTarget = number | string | (Omit<ListenOptions, 'port'> & { port?: number | string | undefined })

/** The methods that pino, winston and the console share. */
export interface Logger {
  debug (text: string): void
  info (text: string): void
  warn (text: string): void
  error (text: string): void
}

export interface AutopilotOptions {
  /**
   * How many nodes you normally run, when no deployment is in progress, from 3 to 63. If nodes have different values,
   * the largest applies. To shrink the cluster, lower the value on the remaining nodes before you stop the others.
   */
  members: number
  /**
   * A member that has been disconnected for this many milliseconds is removed, once at least `members` other nodes are
   * live.
   * @defaultValue 600,000
   */
  deadAfterMs?: number | undefined
}

export interface ReplicatorOptions {
  /**
   * The address at which other nodes connect to this node. Here and in other options, a port may be a number or a
   * string of digits, such as `process.env.PORT`. With only `port`, the host is `localhost`. That host, like `0.0.0.0`,
   * is used only until a peer has seen a better address.
   * @defaultValue learned from the peers
   */
  host?: string | undefined
  port?: number | string | undefined
  /**
   * The addresses of some or all nodes: `'db1:3000'`, `'[::1]:3000'` or `{ host, port }`. `{ dns, port }` stands for
   * all addresses of a name, and `{ srv }` for its SRV targets; both are looked up repeatedly. Without a `transport`, a
   * host is a bare name or IP address. Duplicates and the node's own address are ignored.
   * @defaultValue none
   */
  peers?: ReadonlyArray<PeerAddress | PeerName | { readonly dns: string, readonly port: string }> | undefined
  /**
   * How many **other** live members must store each write made on this node, from 0 to 63: see
   * docs/guarantees.md#when-a-node-dies. Each node may have its own value, and `autopilot` sets it. The node is ready
   * while this many other members are live and a majority of all members is participating. Forming a cluster takes at
   * least `minConsensus` + 1 nodes. With fewer nodes, the node is never ready.
   * @defaultValue the number of `peers` until a cluster has formed, then all other members that hold data
   */
  minConsensus?: number | undefined
  /**
   * With `'strong'`, docs/guarantees.md applies. With `'eventual'`, each node accepts writes independently, and the
   * nodes converge later: see docs/eventual.md.
   * @defaultValue `'eventual'` with `minConsensus: 0` and `peers`, else `'strong'`
   */
  consistency?: 'strong' | 'eventual' | undefined
  /**
   * After this many consecutive failed dials of a peer, the node emits `fail`, and keeps dialling. If too few peers
   * remain reachable, writes then reject immediately. The value may be `Infinity`.
   * @defaultValue 16
   */
  failAfter?: number | undefined
  /**
   * Dials a peer, as `(port, host) => stream`: see docs/reference/transports.md.
   * @defaultValue TCP
   */
  transport?: Transport | undefined
  /**
   * Encrypts the connections that this node dials, and those that `listen()` accepts: see docs/tls.md. Pass `node:tls`
   * options, paths of certificate files (which are reloaded when they change), or a function that returns either.
   * Default: plain text.
   * @example { certFile: '/etc/db/tls.crt', keyFile: '/etc/db/tls.key', caFile: '/etc/db/ca.crt' }
   */
  tls?: TlsOption | undefined
  /**
   * At least 16 random bytes (a string is measured in UTF-8) that all nodes share: see docs/security.md. A node refuses
   * peers that cannot prove that they know the secret. To rotate it, pass an array of up to 8 secrets: the node dials
   * with the first, and accepts any of them.
   * @defaultValue none, so any peer that can connect can join
   */
  secret?: string | Uint8Array | ReadonlyArray<string | Uint8Array> | undefined
  /**
   * `'memory'` skips the fsync, so a write survives killed processes, but not a power cut of all machines: see
   * docs/reference/database.md#durability.
   * @defaultValue `'disk'`
   */
  durability?: 'disk' | 'memory' | undefined
  /**
   * Consistent reads wait until they are certain to see every previously acknowledged write. Local reads never wait,
   * and may be stale.
   * @defaultValue `'consistent'`
   */
  reads?: 'consistent' | 'local' | undefined
  /**
   * How long a write may wait before it rejects.
   * @defaultValue 10,000
   */
  writeTimeoutMs?: number | undefined
  /**
   * How long a read may wait before it rejects.
   * @defaultValue 10,000
   */
  readTimeoutMs?: number | undefined
  /**
   * How long a graceful shutdown waits for hooks and tasks.
   * @defaultValue 10,000
   */
  drainTimeoutMs?: number | undefined
  /**
   * How long a peer may be silent before it is disconnected, and the cluster continues without it. Heartbeats are sent
   * at least five times per timeout. Too low a value is safe, but excludes nodes that are only slow: see
   * docs/performance.md#choosing-failuretimeoutms.
   * @defaultValue 5,000
   */
  failureTimeoutMs?: number | undefined
  /**
   * The maximum number of waiting writes, whether queued or in flight. The same limit applies to waiting reads. A
   * healthy node accepts either all or none of the reads that begin in one turn of the event loop.
   * @defaultValue 100,000
   */
  queueMax?: number | undefined
  /**
   * The maximum total size of waiting writes, in bytes.
   * @defaultValue 64 MiB
   */
  queueBytesMax?: number | undefined
  /**
   * The largest write, batch or transaction, in bytes.
   * @defaultValue 16 MiB
   */
  writeBytesMax?: number | undefined
  /**
   * The largest key, in bytes.
   * @defaultValue 64 KiB
   */
  keyBytesMax?: number | undefined
  /**
   * The largest value, in bytes.
   * @defaultValue as large as a write
   */
  valueBytesMax?: number | undefined
  /**
   * How many bytes of the log this node keeps for absent members: at least 64 KiB. A member that falls further behind
   * gets a snapshot transfer when it returns.
   * @defaultValue 256 MiB
   */
  logBytesMax?: number | undefined
  /**
   * Where the log is stored. Files in the subdirectory `quorum-level` are faster. They need `durability: 'disk'`, and a
   * database with a `location`, such as classic-level. Otherwise, or with `'store'`, the log is in the database. After
   * you change this option, the node moves the log at its next start.
   * @defaultValue `'files'`
   */
  log?: 'files' | 'store' | undefined
  /**
   * The interval at which this node checks its data, at least 1,000 ms: see docs/scrub.md. The first scrub begins a
   * second after each start. With `Infinity`, the node starts no scrubs, but takes part in scrubs that other nodes
   * start.
   * @defaultValue 86,400,000, a day
   */
  scrubIntervalMs?: number | undefined
  /**
   * The rate limit for comparing data in a scrub that this node leads: at least 64 KiB, or `Infinity`. Each entry
   * counts as its size plus 64 bytes. Files are checked four times as fast. While writes commit, a scrub uses a third
   * of this rate.
   * @defaultValue 2 MiB
   */
  scrubBytesPerSecond?: number | undefined
  /**
   * How many observers may be connected to this node, from 0 to 10,000.
   * @defaultValue 100
   */
  observersMax?: number | undefined
  /**
   * How many events are kept in memory for `trace()`, from 0 to 65,536.
   * @defaultValue 512
   */
  traceMax?: number | undefined
  /**
   * A human-readable name of at most 64 characters, unique among the members. **A member keeps the name with which it
   * joined.** Leading or trailing whitespace is not trimmed, and causes a warning.
   * @defaultValue `''`
   */
  name?: string | undefined
  /**
   * A member holds all data, and votes. A witness only votes, and its database can be neither read nor written: see
   * docs/without-autopilot.md#a-witness. An observer follows the cluster without a vote, and forwards its writes: see
   * docs/observers.md. An observer does not accept the options `minConsensus`, `founders`, `replaces` or
   * `observersMax`.
   * @defaultValue `'member'`
   */
  role?: 'member' | 'witness' | 'observer' | undefined
  /**
   * Makes an observer replicate only one sublevel. Pass the sublevel's name, or the path of a nested sublevel as an
   * array of names, with the default separator. Reads of anything else find nothing, and writes are refused.
   * @defaultValue all data
   */
  sublevel?: string | readonly string[] | undefined
  /**
   * The id of the only cluster that this node may join, as in `stats().cluster`. The node may also join a cluster that
   * `recover()` has formed from that cluster. With this option, the node never founds a cluster.
   * @defaultValue any
   */
  cluster?: string | undefined
  /**
   * How many nodes must be present to found a cluster: see docs/without-autopilot.md#start-a-cluster. With `dns` or
   * `srv` peers, start exactly this many nodes; a node without this option can then only join an existing cluster. With
   * peers given by address, the option needs `minConsensus` and disables `overwrite`. Once this many nodes are present,
   * they form the cluster without waiting for the missing peers, provided that they are a majority and hold no data.
   * @defaultValue all peers
   */
  founders?: number | undefined
  /**
   * The cluster admits, replaces and removes its members automatically: see docs/reference/autopilot.md. It needs
   * `name`, and takes the place of `founders`, `replaces`, `overwrite` and `minConsensus`.
   * @defaultValue none
   * @example { members: 3 }
   */
  autopilot?: AutopilotOptions | undefined
  /**
   * How long the node waits while another process holds its directory or its port, for example during a reload. With 0,
   * it fails immediately. See docs/reference/replicator.md#a-directory-or-port-that-is-in-use.
   * @defaultValue 30,000 for a service, and no wait for a batch job
   */
  busyTimeoutMs?: number | undefined
  /**
   * Deletes this node's own data when it joins a cluster. Otherwise a node with data refuses to join.
   * @defaultValue false
   */
  overwrite?: boolean | undefined
  /**
   * The name or id of a permanently lost member, whose place this node takes when it joins: see
   * docs/without-autopilot.md#replace-a-machine. Never name a live member: the cluster cannot always detect that, and
   * the live member may then answer stale reads.
   * @defaultValue none
   */
  replaces?: string | undefined
  /**
   * The role of the coordinator moves to a node that makes two thirds of the writes for several seconds, which saves a
   * round trip. It also moves to a node that can reach a member that the current coordinator cannot reach. With
   * `'fixed'`, this node keeps the role.
   * @defaultValue `'auto'`
   */
  coordinator?: 'auto' | 'fixed' | undefined
  /**
   * When this member is slow, writes stop waiting for it, and it relies on other members to serve its callers: see
   * docs/slow-members.md. With `'off'`, its reads stay local, and writes wait for it for up to `failureTimeoutMs`.
   * @defaultValue `'auto'`
   */
  demotion?: 'auto' | 'off' | undefined
  /**
   * A node that needs a full copy of the data receives LevelDB's files directly, where that is safe: see
   * docs/operations.md#how-a-new-node-gets-the-data. With `'entries'`, this node sends and receives the data entry by
   * entry.
   * @defaultValue `'auto'`
   */
  snapshotTransfer?: 'auto' | 'entries' | undefined
  /**
   * A protocol level from 1 to 4: see docs/upgrade.md#protocol-levels. It is both a target and a cap: the cluster moves
   * to this level once all members support it, and never beyond it while this member has the option.
   * @defaultValue the newest for a new cluster; an existing cluster moves to 2, and to 3 when a feature requires it
   */
  level?: number | undefined
  /**
   * The versions of your data that this program reads and writes: see docs/migrations.md. A number means that version
   * and all earlier versions. The cluster uses the newest version that all members support.
   * @defaultValue 1
   */
  schema?: number | { newest: number, oldest: number } | undefined
  /**
   * An object with `debug`, `info`, `warn` and `error`, such as `console`, pino or winston. The logger receives events,
   * warnings, and errors that have no listener, as lines of text. Keys and values are never logged.
   * @defaultValue none, so those errors go to the console
   */
  logger?: Logger | undefined
}

/** The options that have another name or type in `Settings`. */
type Converted =
  'host' | 'port' | 'peers' | 'minConsensus' | 'consistency' | 'transport' | 'secret' | 'sublevel' | 'schema' |
  'logger' | 'autopilot' | 'tls'

type WithDefaults<Options> = { readonly [Name in keyof Options]-?: Exclude<Options[Name], undefined> }

/** The options, checked. If they are not given, `name`, `cluster` and `replaces` are empty, and `founders` is 0. */
export interface Settings extends WithDefaults<Omit<ReplicatorOptions, Converted>> {
  readonly address: Address | null
  /** The peers given by address. */
  readonly peers: readonly Address[]
  /** The peers given by DNS name. This node does not wait for them as founders. */
  readonly discovery: readonly PeerName[]
  /** Whether this node may found a cluster, rather than only join one. */
  readonly mayFound: boolean
  /** Null: as many as there are peers. */
  readonly minConsensus: number | null
  /** Null if not given, which means strong. */
  readonly consistency: 'strong' | 'eventual' | null
  readonly transport: Transport | null
  readonly tls: TlsSource | null
  /** Empty: any peer may connect. */
  readonly secrets: readonly Uint8Array[]
  /** The prefix of the keys that an observer holds; null: all. */
  readonly part: Uint8Array | null
  readonly autopilot: AutopilotConfig | null
  /** Whether to wait for a directory that another process holds, as a service does. */
  readonly awaitsDirectory: boolean
  /**
   * Whether `listen()` always waits for a busy port. Otherwise it waits only if another process may also have held the
   * database's directory, as during a reload.
   */
  readonly awaitsPort: boolean
  /** The protocol level that this node asks an existing cluster to rise to. */
  readonly wantedLevel: number
  readonly schema: Schema
  readonly logger: Logger | null
}
