/** The command line of `quorum-level serve`, and what it means for the replicator and the monitor. */
import { hostname } from 'node:os'
import type { Address, ReplicatorOptions } from '../../../../index.ts'
import { describeInvalidUrl, readUrl } from '../../../add-ons/monitor/ask.ts'
import { quoted, quotedAddress } from '../../../base/quoted.ts'
import { fixedLimits } from '../../../config/limits.ts'
import type { PeerName } from '../../../config/options.ts'
import { readAddress } from '../../../net/read-peers.ts'
import { cacheBytesMax } from '../../../replicator/read-cache/create.ts'
import { isClusterId } from '../../../replicator/read-options.ts'
import type { ParsedOptions } from '../command.ts'
import { isOff, UsageError, wholeNumberOf } from '../command.ts'
import { serverTlsOf, serverTlsOptions } from '../tls.ts'

const LOOPBACK = '127.0.0.1'
const MEMBERS = 3

export const options = {
  name: { value: 'NAME', what: 'the unique name of this node (default: the host name)' },
  host: {
    value: 'HOST', what: 'the host that this node advertises (default: its own PEER entry, or the address peers see)'
  },
  port: { value: 'PORT', what: 'the port for members and clients (default: 3000)' },
  bind: { value: 'IP', what: `the interface to listen on (default: all; without peers, ${LOOPBACK})` },
  members: { value: 'N', what: `the cluster size, not counting extra nodes during a deployment (default: ${MEMBERS})` },
  cluster: { value: 'ID', what: 'join only this cluster, and never bootstrap one (default: QUORUM_LEVEL_CLUSTER)' },
  schema: { value: 'N', what: "the schema version; set it to join embedded nodes that use 'schema' (default: 1)" },
  'secret-file': {
    value: 'FILE',
    many: true,
    what: "the members' secret; give the flag twice during a secret rotation (default: QUORUM_LEVEL_SECRET)"
  },
  'exact-secret': { what: 'connect with the secret untrimmed, to join embedded nodes whose secret ends in a newline' },
  'clients-file': {
    value: 'FILE', once: true, what: 'the client secrets, one per line: SECRET read-write|read-only [sublevel=NAME]'
  },
  'token-file': { value: 'FILE', what: 'the token that enables admin routes (default: QUORUM_LEVEL_ADMIN_TOKEN)' },
  'data-tokens-file': {
    value: 'FILE', once: true, what: 'the HTTP API tokens, one per line: TOKEN read-write|read-only [sublevel=NAME]'
  },
  monitor: {
    value: '[IP:]PORT', what: "where to serve the status page, probes and metrics; 'off' disables them (default: 9000)"
  },
  monitors: {
    value: 'URL,…', many: true, what: "the other nodes' monitors (default: their hosts, with this node's monitor port)"
  },
  archive: { value: 'FOLDER', what: 'back up every write, to a directory or s3://BUCKET/PREFIX' },
  keep: { value: 'AGE', what: 'the retention period of the archive: 36h, 30d, 8w (default: keep all)' },
  'scrub-bytes-per-second': {
    value: 'SIZE', what: 'the rate limit of scrubs: 8000000, 8MB, 8MiB, Infinity (default: 2MiB)'
  },
  'cache-bytes': {
    value: 'SIZE', what: "the size of the read cache, like 512MiB; 0 disables it (default: 1/16 of the heap's limit)"
  },
  ...serverTlsOptions
} as const

export type Flags = ParsedOptions<typeof options>

/** Without a host: all interfaces. */
export interface Endpoint {
  readonly host?: string
  readonly port: number
}

export interface NodeSettings {
  /** Whether no peers were given, making this the only member. */
  readonly isAlone: boolean
  readonly replicator: ReplicatorOptions
  readonly endpoint: Endpoint
  /** Null if disabled. */
  readonly monitor: Endpoint | null
  readonly monitors: readonly string[]
  /** The scheme for requests to other monitors. */
  readonly scheme: 'http' | 'https'
}

export function readSettings (words: readonly string[], flags: Flags, env = process.env): NodeSettings {
  const port = readPort('port', flags.port ?? '3000')
  const peers = words.flatMap(listOf).map(text => readPeer(text, port))
  const isAlone = words.length === 0
  // An unset variable in place of the peers must not found a cluster of one.
  if (!isAlone && peers.length === 0) throw new UsageError('The list of peers is empty')
  const name = (flags.name ?? hostname()).trim()
  if (name === '') throw new UsageError('--name is empty')
  const bind = flags.bind?.trim() ?? (isAlone ? LOOPBACK : undefined)
  if (bind === '') throw new UsageError('--bind is empty: for all interfaces, it is 0.0.0.0 or ::')
  const addresses = peers.filter(peer => 'host' in peer)
  const own = addresses.find(peer => peer.port === port && (peer.host === name || peer.host.startsWith(`${name}.`)))
  const cluster = (flags.cluster ?? env.QUORUM_LEVEL_CLUSTER ?? '').trim()
  if (isAlone && (flags.members !== undefined || cluster !== '')) {
    throw new UsageError('--members and the id of a cluster need peers, which follow the directory: DIR PEER…')
  }
  if (cluster !== '' && !isClusterId(cluster)) {
    throw new UsageError(
      "--cluster or QUORUM_LEVEL_CLUSTER takes the cluster's id: the 32 hex digits that 'adopt' or a node has printed"
    )
  }
  const at = bind === undefined ? {} : { host: bind }
  const tls = serverTlsOf(flags, env)
  const scheme = tls === null || tls.stats.mode === 'allow' ? 'http' : 'https'
  return {
    isAlone,
    scheme,
    replicator: {
      name,
      host: flags.host?.trim() ?? own?.host ?? bind,
      port,
      peers,
      cluster,
      ...tls && { tls: tls.asOption },
      schema: wholeNumberOf('schema', flags.schema),
      scrubBytesPerSecond: readScrubRate(flags['scrub-bytes-per-second']),
      cacheBytes: readCacheBytes(flags['cache-bytes']),
      autopilot: isAlone ? undefined : { members: readMembers(flags.members, addresses.length) }
    },
    endpoint: { ...at, port },
    monitor: readMonitor(flags.monitor?.trim() ?? '9000', at, port),
    monitors: flags.monitors.flatMap(listOf).map(text => readMonitorUrl(text, scheme))
  }
}

function listOf (text: string): string[] {
  return text.split(/[\s,]+/).filter(item => item !== '')
}

/** `port` is this node's, for the examples in the message. */
function readPeer (text: string, port: number): Address | PeerName {
  try {
    // In `dns:3000` and `srv:3000`, the prefix is a host name.
    const [, kind, rest = text] = /^(dns|srv):(?!\d+$)(.+)$/.exec(text) ?? []
    if (kind === 'srv') return { srv: readAddress(`${rest}:1`, '', true, () => {}).host }
    const address = readAddress(rest, '', true, () => {})
    return kind === 'dns' ? { dns: address.host, port: address.port } : address
  } catch {
    const examples = `db1:${port}, [::1]:${port}, dns:NAME:${port} or srv:NAME`
    throw new UsageError(`A peer is like ${examples}, not ${quotedAddress(text)}`)
  }
}

function readPort (name: string, text: string): number {
  const port = /^\s*\d+\s*$/.test(text) ? Number(text) : 0
  if (port < 1 || port > 65_535) throw new UsageError(`--${name} takes a port from 1 to 65535, not ${quoted(text)}`)
  return port
}

function readMembers (text: string | undefined, listed: number): number {
  // Six addresses may be six members, or the two sets of a blue/green deployment.
  if (text === undefined && listed > MEMBERS) {
    throw new UsageError(`With ${listed} peers, say with --members how many nodes run between deployments`)
  }
  const [members, max] = [wholeNumberOf('members', text?.trim()) ?? MEMBERS, fixedLimits.members.value - 1]
  if (members >= MEMBERS && members <= max) return members
  throw new UsageError(`--members takes ${MEMBERS} to ${max}. For a single node, give no peers`)
}

function readScrubRate (text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (/^\s*infinity\s*$/i.test(text)) return Infinity
  const bytes = bytesOf(text.trim().replace(/(?<=\S)\/s$/i, ''))
  if (Number.isSafeInteger(bytes) && bytes >= 2 ** 16) return bytes
  throw new UsageError(`--scrub-bytes-per-second takes a size from 64KiB, like 8MB, or Infinity, not ${quoted(text)}`)
}

function readCacheBytes (text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const bytes = isOff(text.trim()) ? 0 : bytesOf(text.trim())
  if (Number.isNaN(bytes)) throw new UsageError(`--cache-bytes takes a size like 512MiB, or 0, not ${quoted(text)}`)
  if (bytes <= cacheBytesMax()) return bytes
  throw new UsageError(
    `--cache-bytes takes at most ${Math.floor(cacheBytesMax() / 2 ** 20)}MiB, half of the heap's limit: ` +
    'lower it, or raise --max-old-space-size in NODE_OPTIONS'
  )
}

/** Parses a size like 8000000, 8MB or 8MiB; NaN if the text is none. */
function bytesOf (text: string): number {
  const [, number, unit = ' ', binary] = /^(\d+(?:\.\d+)?) *(?:([kmg])(i)?)?b?$/i.exec(text) ?? []
  return Math.round(Number(number) * (binary === undefined ? 1000 : 1024) ** ' kmg'.indexOf(unit.toLowerCase()))
}

function readMonitor (text: string, at: { host?: string }, nodePort: number): Endpoint | null {
  if (isOff(text)) return null
  const [, host, port = text] = /^\[?([^[\]/]+?)\]?:(\d+)$/.exec(text) ?? []
  const endpoint = { ...host === undefined ? at : { host }, port: readPort('monitor', port) }
  if (endpoint.port === nodePort) throw new UsageError(`--monitor and --port must differ: both are ${nodePort}`)
  return endpoint
}

function readMonitorUrl (text: string, scheme: string): string {
  const url = text.includes('://') ? text : `${scheme}://${text}`
  if (readUrl(url) !== null) return url
  throw new UsageError(`--monitors takes addresses like db2:9000, not ${describeInvalidUrl(text)}`)
}
