import type { Schema } from '../core/model/level.ts'
import { AUTOMATIC_LEVEL, NEWEST_LEVEL } from '../core/model/level.ts'
import { fixedLimits, optionLimits } from '../limits.ts'
import type { Warn } from './option-values.ts'
import { integer, oneOf, warnOfWhitespace } from './option-values.ts'
import { assertOptions } from '../base/read-flags.ts'
import type { Logger, ReplicatorOptions, Settings } from './options.ts'
import { readAddress, readPeers } from './read-peers.ts'

/** As many as an id: fewer can be found by trying. */
const SECRET_BYTES_MIN = 16

const known = new Set<string>([
  'host',
  'port',
  'peers',
  'minConsensus',
  'consistency',
  'failAfter',
  'transport',
  'durability',
  'reads',
  'writeTimeoutMs',
  'readTimeoutMs',
  'drainTimeoutMs',
  'failureTimeoutMs',
  'queueMax',
  'queueBytesMax',
  'writeBytesMax',
  'keyBytesMax',
  'valueBytesMax',
  'logBytesMax',
  'log',
  'observersMax',
  'traceMax',
  'name',
  'role',
  'sublevel',
  'cluster',
  'founders',
  'overwrite',
  'replaces',
  'coordinator',
  'secret',
  'level',
  'schema',
  'logger'
] satisfies Array<keyof ReplicatorOptions>)

/** An observer takes none of them. */
export const memberOptions = ['minConsensus', 'founders', 'replaces', 'observersMax'] as const

/** Checks options and fills in defaults. Throws a TypeError on a wrong one. */
export function readOptions (options: ReplicatorOptions = {}, warn: Warn = () => {}): Settings {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw new TypeError("The second argument 'opts' must be an object")
  }
  assertOptions(options, known)

  const {
    host,
    port,
    transport,
    durability = 'disk',
    reads = 'consistent',
    log = 'files',
    name = '',
    role = 'member',
    cluster = '',
    overwrite = false,
    replaces = '',
    coordinator = 'auto'
  } = options
  if (host !== undefined && port === undefined) throw new TypeError("The option 'host' needs the option 'port'")
  const isTcp = transport === undefined
  const own = port === undefined ? null : readAddress({ host: host ?? 'localhost', port }, '', isTcp, warn)
  const { peers, discovery } = readPeers(options.peers === undefined ? [] : options.peers, own, isTcp, warn)
  const minConsensus =
    options.minConsensus === undefined
      ? null
      : integer('minConsensus', options.minConsensus, 0, fixedLimits.members.value - 1)
  if (options.consistency !== undefined) oneOf('consistency', options.consistency, ['strong', 'eventual'])
  const consistency =
    options.consistency ?? (minConsensus === 0 && peers.length + discovery.length > 0 ? 'eventual' : null)

  if (transport !== undefined && typeof transport !== 'function') {
    throw new TypeError("The option 'transport' must be a function")
  }
  oneOf('durability', durability, ['disk', 'memory'])
  oneOf('reads', reads, ['consistent', 'local'])
  oneOf('log', log, ['files', 'store'])
  if (typeof name !== 'string' || name.length > fixedLimits.nameChars.value) {
    throw new TypeError(`The option 'name' must be a string of at most ${fixedLimits.nameChars.value} characters`)
  }
  warnOfWhitespace('name', name, warn)
  oneOf('role', role, ['member', 'witness', 'observer'])
  for (const option of role === 'observer' ? memberOptions : []) {
    if (options[option] !== undefined) {
      throw new TypeError(`The option '${option}' is for members, and an observer is none`)
    }
  }
  oneOf('coordinator', coordinator, ['auto', 'fixed'])
  if (typeof cluster !== 'string' || !/^(\s*[0-9a-f]{32}\s*)?$/.test(cluster)) {
    throw new TypeError("The option 'cluster' must be 32 hex digits, as stats().cluster gives them")
  }
  if (typeof overwrite !== 'boolean') throw new TypeError("The option 'overwrite' must be a boolean")
  if (typeof replaces !== 'string' || replaces.length > fixedLimits.nameChars.value) {
    throw new TypeError("The option 'replaces' must be the name or id of a member")
  }
  warnOfWhitespace('replaces', replaces, warn)

  const part = readSublevel(options.sublevel)
  if (part !== null && role !== 'observer') {
    throw new TypeError("The option 'sublevel' is for observers: a member holds all data")
  }

  const number = (name: keyof typeof optionLimits): number => {
    const { value, min, max } = optionLimits[name]
    const given = options[name]
    return integer(name, given === undefined ? value : given, min, max)
  }

  const founders =
    options.founders === undefined ? 0 : integer('founders', options.founders, 1, fixedLimits.members.value)
  // Nodes that are no members may send only small frames.
  const writeBytesMax = Math.min(
    number('writeBytesMax'),
    role === 'observer' ? fixedLimits.observerWriteBytes.value : Infinity
  )

  return {
    address: own,
    peers,
    discovery,
    // A name does not tell how many nodes are behind it, and the founders of a cluster must know.
    mayFound: role !== 'observer' && cluster === '' && (discovery.length === 0 || founders > 0),
    minConsensus: role === 'observer' ? 0 : minConsensus,
    consistency,
    failAfter: options.failAfter === Infinity ? Infinity : number('failAfter'),
    transport: transport ?? null,
    secrets: readSecrets(options.secret),
    durability,
    reads,
    writeTimeoutMs: number('writeTimeoutMs'),
    readTimeoutMs: number('readTimeoutMs'),
    drainTimeoutMs: number('drainTimeoutMs'),
    failureTimeoutMs: number('failureTimeoutMs'),
    queueMax: number('queueMax'),
    queueBytesMax: number('queueBytesMax'),
    writeBytesMax,
    keyBytesMax: number('keyBytesMax'),
    valueBytesMax: options.valueBytesMax === undefined ? writeBytesMax : number('valueBytesMax'),
    logBytesMax: number('logBytesMax'),
    log,
    observersMax: number('observersMax'),
    traceMax: number('traceMax'),
    name,
    role,
    part,
    cluster: cluster.trim(),
    founders,
    overwrite,
    replaces,
    coordinator,
    level: integer('level', options.level === undefined ? NEWEST_LEVEL : options.level, 1, NEWEST_LEVEL),
    wantedLevel: options.level ?? AUTOMATIC_LEVEL,
    schema: readSchema(options.schema),
    logger: readLogger(options.logger)
  }
}

/** Whether the main entry point makes an eventual replicator of these options. May throw like `readOptions()`. */
export function isEventual (options: (ReplicatorOptions & { merge?: unknown }) | undefined): boolean {
  if (typeof options !== 'object' || options === null) return false
  const { merge, ...common } = options
  // Its own address is no peer, so all options have to be read.
  const mayBe = common.consistency === 'eventual' || common.minConsensus === 0
  if (mayBe && readOptions(common).consistency === 'eventual') return true
  if (merge !== undefined) throw new TypeError("The option 'merge' needs consistency: 'eventual'")
  return false
}

function readLogger (logger: ReplicatorOptions['logger']): Logger | null {
  if (logger === undefined) return null
  const isLogger = typeof logger === 'object' && logger !== null &&
    (['debug', 'info', 'warn', 'error'] as const).every(level => typeof logger[level] === 'function')
  if (!isLogger) {
    throw new TypeError("The option 'logger' must have the methods debug, info, warn and error, as console has them")
  }
  return logger
}

function readSchema (schema: ReplicatorOptions['schema'] = 1): Schema {
  const max = Number.MAX_SAFE_INTEGER
  if (typeof schema !== 'object' || schema === null) return { newest: integer('schema', schema, 1, max), oldest: 1 }
  const newest = integer('schema.newest', schema.newest, 1, max)
  return { newest, oldest: integer('schema.oldest', schema.oldest, 1, newest) }
}

function readSublevel (sublevel: unknown): Uint8Array | null {
  if (sublevel === undefined) return null
  const names: unknown[] = Array.isArray(sublevel) ? sublevel : [sublevel]
  if (names.length === 0 || !names.every(name => typeof name === 'string' && /^["-~]+$/.test(name))) {
    throw new TypeError(
      "The option 'sublevel' must be the name of a sublevel, or an array of names, " +
        "of the characters from '\"' to '~'"
    )
  }
  return new TextEncoder().encode(names.map(name => `!${String(name)}!`).join(''))
}

function readSecrets (secret: unknown): Uint8Array[] {
  if (secret === undefined) return []
  if (!Array.isArray(secret)) return [readSecret(secret)]
  // An empty list must not switch authentication off.
  if (secret.length === 0 || secret.length > fixedLimits.secrets.value) {
    throw new TypeError(`The option 'secret' must be one secret, or an array of 1 to ${fixedLimits.secrets.value}`)
  }
  return Array.from(secret, (entry, i) => readSecret(entry, `secret[${i}]`))
}

export function readSecret (secret: unknown, name = 'secret'): Uint8Array {
  const bytes = typeof secret === 'string' ? new TextEncoder().encode(secret) : secret
  if (!(bytes instanceof Uint8Array) || bytes.length < SECRET_BYTES_MIN) {
    throw new TypeError(`The option '${name}' must be a string or a Uint8Array of at least ${SECRET_BYTES_MIN} bytes`)
  }
  return Uint8Array.from(bytes)
}
