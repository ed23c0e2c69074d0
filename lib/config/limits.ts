import {
  EPOCHS_AHEAD_MAX,
  KEYS_MAX,
  MEMBERS_MAX,
  NUMBERS_AHEAD_MAX,
  ORIGINS_MAX,
  REJECTED_RUNS_MAX
} from '../core/model/constants.ts'
import { DECODED_ENTRIES_MAX } from '../core/model/entry.ts'
import { WINDOW_BYTES_MAX, SHARED_EXTRA_BYTES } from '../core/catch-up/catch-up-window.ts'
import { FETCH_GROUPS } from '../core/catch-up/catch-up-source.ts'
import { ITEMS_MAX, WRITE_ITEMS_MAX } from '../wire/bytes.ts'
import { KEY_BYTES_MAX } from '../wire/group.ts'
import { handshakeBytesMax } from '../wire/handshake.ts'
import { MESSAGES_MAX } from '../wire/messages.ts'
import { OPERATIONS_MAX } from '../wire/operations.ts'

// The main limits. Those of the protocol and wire format are imported. Each limit's comment reads "what is
// limited | what happens beyond it", and a test compares them with docs/reference/limits.md and spec/limits.md. They
// are comments so that browsers need not load them.

const KIB = 2 ** 10
const MIB = 2 ** 20

export interface Limit {
  /** The limit, or its default if an option sets it. Its name gives the unit. */
  readonly value: number
}

/** A limit that the option of the same name sets, from `min` to `max`. */
export interface OptionLimit extends Limit {
  readonly min: number
  readonly max: number
}

/** The largest user write that any option can allow. */
export const WRITE_BYTES_LIMIT = 24 * MIB

const TIMER_MS_MAX = 2 ** 31 - 1

export const optionLimits = {
  /** the size of a key | LEVEL_TOO_LARGE */
  keyBytesMax: { value: 64 * KIB, min: 1, max: MIB },
  /** the size of a value, by default `writeBytesMax` | LEVEL_TOO_LARGE */
  valueBytesMax: { value: 16 * MIB, min: 1, max: WRITE_BYTES_LIMIT },
  /** the size of a write or a whole batch | LEVEL_TOO_LARGE */
  writeBytesMax: { value: 16 * MIB, min: 64, max: WRITE_BYTES_LIMIT },
  /** writes that wait on a node, queued or undecided; and reads that wait | LEVEL_QUEUE_FULL */
  queueMax: { value: 100_000, min: 1, max: 1e7 },
  /** bytes of the writes that wait on a node; a single write is always accepted | LEVEL_QUEUE_FULL */
  queueBytesMax: { value: 64 * MIB, min: 1, max: 2 ** 40 },
  /** how long a write waits | LEVEL_TIMEOUT */
  writeTimeoutMs: { value: 10_000, min: 1, max: TIMER_MS_MAX },
  /** how long a read waits | LEVEL_TIMEOUT or LEVEL_IN_DOUBT */
  readTimeoutMs: { value: 10_000, min: 1, max: TIMER_MS_MAX },
  /** how long a graceful shutdown waits for tasks and hooks | LEVEL_TIMEOUT as an event; the shutdown goes on */
  drainTimeoutMs: { value: 10_000, min: 1, max: TIMER_MS_MAX },
  /** how long another process may keep the directory or the port | the database does not open, or `listen()` rejects */
  busyTimeoutMs: { value: 30_000, min: 0, max: TIMER_MS_MAX },
  /** how long a peer may be silent | LEVEL_TIMEOUT, it is disconnected */
  failureTimeoutMs: { value: 5000, min: 10, max: 2 ** 28 - 1 },
  /** attempts in a row to reach a peer | LEVEL_CONSENSUS_UNREACHABLE, if too few are left; dialling goes on */
  failAfter: { value: 16, min: 1, max: 1e9 },
  /** observers that are connected to a node | LEVEL_QUEUE_FULL, the observer tries again */
  observersMax: { value: 100, min: 0, max: 10_000 },
  /** events that `trace()` gives | the oldest is forgotten */
  traceMax: { value: 512, min: 0, max: 65_536 },
  /** the retained log, plus what live members have not applied | a node further behind gets a snapshot */
  logBytesMax: { value: 256 * MIB, min: 64 * KIB, max: 2 ** 50 }
} as const satisfies Record<string, OptionLimit>

export const fixedLimits = {
  /** an internal write with hidden keys, regardless of `writeBytesMax` | LEVEL_PROTOCOL_ERROR */
  hiddenWriteBytes: { value: 28 * MIB },
  /** operations of a write | LEVEL_TOO_LARGE */
  operations: { value: OPERATIONS_MAX },
  /** operations of a write, with the keys and ranges that its transaction has read | LEVEL_TOO_LARGE */
  readItems: { value: WRITE_ITEMS_MAX },
  /** keys in one batch of `clear()` | the next batch */
  clearKeys: { value: 1000 },
  /** bytes of the keys in one batch of `clear()` | the next batch */
  clearBytes: { value: MIB },
  /**
   * members, including witnesses; also `founders`, and `minConsensus` + 1 | LEVEL_CHANGE_REFUSED or a TypeError
   */
  members: { value: MEMBERS_MAX },
  /** entries of `peers` | TypeError */
  peers: { value: MEMBERS_MAX - 1 },
  /** entries of `secret` | TypeError */
  secrets: { value: 8 },
  /** addresses that a node knows | RangeError, for `addPeer()`; addresses learned from peers are evicted */
  addresses: { value: MEMBERS_MAX },
  /** characters of a `name` | TypeError */
  nameChars: { value: 64 },
  /** characters of a `host` | TypeError */
  hostChars: { value: 255 },
  /** characters of a name in `dns` or `srv` | TypeError */
  dnsChars: { value: 253 },
  /** connected peers other than observers; members are always admitted | LEVEL_QUEUE_FULL, the peer tries again */
  sessions: { value: MEMBERS_MAX - 1 },
  /** peers whose incarnations a node remembers, to detect cloned disks | the oldest is forgotten */
  sightings: { value: 256 },
  /** writes of a node that are sent and undecided | the others queue */
  windowWrites: { value: 4096 },
  /** bytes of these writes, and one write more | the others queue */
  windowBytes: { value: 8 * MIB },
  /** writes of an observer that are sent and undecided | the others queue */
  observerWindowWrites: { value: 256 },
  /** bytes of these writes, and one write more | the others queue */
  observerWindowBytes: { value: MIB / 2 },
  /** a write of an observer, unless `writeBytesMax` is lower | LEVEL_TOO_LARGE */
  observerWriteBytes: { value: MIB },
  /** bytes of the writes in one SUBMIT; a larger write goes alone | the next message */
  submitBytes: { value: MIB },
  /** bytes of one log group; a larger write goes alone | a new group begins */
  groupBytes: { value: MIB },
  /**
   * unapplied entries on the coordinator, plus one group; twice that on other nodes | writes wait for applies
   */
  tailBytes: { value: 32 * MIB },
  /** bytes applied in one batch; a larger group goes alone | the next batch */
  applyBytes: { value: 4 * MIB },
  /** committed entries that wait for the next tick | they are applied at once */
  deferredBytes: { value: 128 * KIB },
  /**
   * ticks after a snapshot, a `sync()` or a transaction that has waited, in which no apply is deferred | applies are
   * deferred again
   */
  readTicks: { value: 20 },
  /** bytes appended but not synced with `durability: 'memory'`, at most a quarter of the log | a sync */
  unsyncedBytes: { value: 4 * MIB },
  /** bytes applied but not flushed, at most a quarter of the log, less with a small heap or many databases | a flush */
  flushBytes: { value: 16 * MIB },
  /** operations applied but not flushed, which a start after a crash replays | a flush */
  flushOperations: { value: 200_000 },
  /**
   * recent writes kept to validate range reads, once a transaction has read a range | the transaction runs again
   */
  recentBytes: { value: 16 * MIB },
  /** keys of the newest writes that are kept to find conflicts of all transactions | the transaction runs again */
  changedKeys: { value: 262_144 },
  /** transactions that wait for their start, unless a node's queueMax is higher | LEVEL_QUEUE_FULL */
  backlog: { value: 250_000 },
  /**
   * submitted writes that the coordinator has not ordered yet | LEVEL_PROTOCOL_ERROR, the peer is disconnected
   */
  incoming: { value: MEMBERS_MAX * 4096 },
  /** bytes of these submissions, and one message more | LEVEL_PROTOCOL_ERROR, the peer is disconnected */
  incomingBytes: { value: MEMBERS_MAX * 8 * MIB },
  /**
   * unsent bytes that a member relays for observers | the observer is disconnected, and connects again
   */
  relayedBytes: { value: 8 * MIB },
  /** how far the numbers of a peer's writes may run ahead | LEVEL_PROTOCOL_ERROR, the peer is disconnected */
  numbersAhead: { value: NUMBERS_AHEAD_MAX },
  /**
   * how far the epochs of a peer may run ahead, where a majority is connected | LEVEL_PROTOCOL_ERROR, the peer is
   * disconnected
   */
  epochsAhead: { value: EPOCHS_AHEAD_MAX },
  /**
   * node incarnations whose writes are tracked, counted separately for members and observers | the least recent writer
   * registers again
   */
  origins: { value: ORIGINS_MAX },
  /** ranges of rejected write numbers remembered per incarnation | the oldest is forgotten */
  rejectedRuns: { value: REJECTED_RUNS_MAX },
  /** an `idempotencyKey` | LEVEL_TOO_LARGE */
  keyBytes: { value: KEY_BYTES_MAX },
  /** idempotency keys that are remembered however old they are | older ones are forgotten after a time */
  keys: { value: KEYS_MAX },
  /** how long idempotency keys beyond `keys` are remembered | they are forgotten */
  recentKeysMs: { value: 600_000 },
  /** idempotency keys that are remembered in all | the oldest is forgotten, however recent */
  recentKeys: { value: 131_072 },
  /** how long before its timeout a write without a position is withdrawn, at most a quarter of it | LEVEL_TIMEOUT */
  withdrawMs: { value: 2000 },
  /** a frame | LEVEL_PROTOCOL_ERROR, the peer is disconnected */
  frameBytes: { value: 32 * MIB },
  /** a frame of a peer that is not a member | LEVEL_PROTOCOL_ERROR, the peer is disconnected */
  strangerFrameBytes: { value: 2 * MIB },
  /** messages in a frame | LEVEL_PROTOCOL_ERROR, the peer is disconnected */
  messages: { value: MESSAGES_MAX },
  /** items of all lists in a frame | LEVEL_PROTOCOL_ERROR, the peer is disconnected */
  items: { value: ITEMS_MAX },
  /** connections in the handshake | LEVEL_QUEUE_FULL, the oldest makes room; the peer tries again */
  handshakes: { value: 256 },
  /** a message of the handshake | LEVEL_PROTOCOL_ERROR, the peer is disconnected */
  handshakeBytes: { value: handshakeBytesMax },
  /** how long a handshake takes | LEVEL_TIMEOUT, the peer tries again */
  handshakeMs: { value: 5000 },
  /** how long it takes to connect | LEVEL_TIMEOUT, another attempt */
  dialMs: { value: 5000 },
  /** the pause before the second attempt to connect | each further pause doubles */
  reconnectMinMs: { value: 100 },
  /** the longest pause between attempts | the pause stops growing */
  reconnectMaxMs: { value: 5000 },
  /** answers that a peer does not read | LEVEL_QUEUE_FULL, the peer is disconnected */
  unreadReplies: { value: 1000 },
  /** messages queued for a peer, except flow-controlled ones | LEVEL_QUEUE_FULL, the peer is disconnected */
  unreadMessages: { value: 10_000 },
  /** data that are sent on a connection and not confirmed yet; less on a slow link | the sender waits */
  sendWindowBytes: { value: 16 * MIB },
  /** one catch-up batch of the log or a snapshot; a larger write goes alone | the next round trip */
  portionBytes: { value: WINDOW_BYTES_MAX },
  /** bytes that all catch-up batches share beyond 1 MiB each, separately for log and snapshots | smaller batches */
  portionsExtraBytes: { value: SHARED_EXTRA_BYTES },
  /** entries in one read of the log or a snapshot, which one group may exceed | the next round trip */
  decodedEntries: { value: DECODED_ENTRIES_MAX },
  /** groups of the log that a member gets at once | the next message */
  fetchGroups: { value: FETCH_GROUPS },
  /** clients of a node, unless `clientsMax` of `serve()` says otherwise | LEVEL_QUEUE_FULL, the client tries others */
  clients: { value: 4096 },
  /** entries of `clients` of `serve()` | TypeError */
  clientSecrets: { value: 64 },
  /** unanswered calls of a client; `connect()` queues before that | LEVEL_QUEUE_FULL */
  clientCalls: { value: 2048 },
  /** bytes of a client's unanswered calls, and of one answer | LEVEL_QUEUE_FULL, or LEVEL_TOO_LARGE */
  clientBytes: { value: 32 * MIB },
  /**
   * bytes of all clients' calls, uploads and unread answers, counted separately | LEVEL_QUEUE_FULL; the heaviest client
   * is disconnected
   */
  clientsBytes: { value: 256 * MIB },
  /** bytes reserved for the running reads of all clients; one client gets half | the reads wait, and take turns */
  clientsReadBytes: { value: 96 * MIB },
  /**
   * open iterators, snapshots and transactions of a client | LEVEL_QUEUE_FULL, unless a finished iterator can be freed,
   * whose seek then gets LEVEL_SNAPSHOT_LOST
   */
  clientHandles: { value: 1280 },
  /**
   * estimated bytes of all clients' iterators, snapshots and transactions | for the client that holds most:
   * LEVEL_QUEUE_FULL, LEVEL_SNAPSHOT_LOST
   */
  clientsHandleBytes: { value: 256 * MIB },
  /** open feeds of a client | LEVEL_QUEUE_FULL */
  clientFeeds: { value: 32_768 },
  /**
   * estimated bytes of the feeds of all clients, 12 KiB for an idle one; at most 40% of the heap's limit |
   * LEVEL_QUEUE_FULL for the client that holds most
   */
  clientsFeedBytes: { value: 768 * MIB },
  /**
   * how long a client's iterator, snapshot, transaction, feed or connection may be idle | LEVEL_SNAPSHOT_LOST; feeds
   * and connections resume
   */
  clientIdleMs: { value: 300_000 },
  /** how long the cluster remembers a client's last writes | the outcome of a lost write stays unknown */
  receiptMs: { value: 600_000 },
  /** how long an ephemeral key of a client lasts without a renewal, by default | it is deleted */
  clientLeaseMs: { value: 15_000 },
  /**
   * connections of an exchange on one node, not counting those to its `peers` | LEVEL_QUEUE_FULL, the other tries again
   */
  exchangeSessions: { value: 4096 },
  /** pieces of a delta that are sent on a connection and not stored yet, and one piece more | the sender waits */
  exchangeWindowBytes: { value: 4 * MIB },
  /** pieces of large deltas that a node holds for all connections of an exchange | the connections take turns */
  exchangePieces: { value: 64 },
  /** unfinished deltas that a node keeps for lost connections | the oldest starts over */
  exchangeResumable: { value: 64 },
  /** how long an unfinished delta is kept | its transfer starts over */
  exchangeResumeMs: { value: 600_000 }
} as const satisfies Record<string, Limit>
