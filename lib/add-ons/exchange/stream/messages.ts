/** The frames of an exchange over a stream. See `spec/exchange-stream.md`, "Messages". */
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts'
import type { VersionRange } from '../../../wire/handshake.ts'
import { commonVersion } from '../../../wire/handshake.ts'
import type { Direction, SiteSummary } from '../delta-transport.ts'
import type { HeaderBase, Remainder } from '../model/delta.ts'
import { ID_BYTES, NAME_BYTES_MAX } from '../model/delta.ts'
import type { Dot, Vector } from '../model/vector.ts'
import { covers, readDot, readVector, writeDot, writeVector } from '../model/vector.ts'

export const VERSIONS: VersionRange = { min: 2, max: 2 }
export const CODE_BYTES_MAX = 64
export const REASON_BYTES_MAX = 2048
const MESSAGES_MAX = 8

/** The operations whose failures are reported to the peer. */
export const TASKS = ['read', 'import', 'export'] as const
export type Task = typeof TASKS[number]

const DIRECTIONS = ['both', 'push', 'pull'] as const satisfies readonly Direction[]

/** The first frame of each side. */
export interface Hello {
  readonly site: string
  readonly direction: Direction
}

export type Message =
  /** The site's vector. Like the horizon, it travels as a difference from the last one. */
  | { readonly type: 'have', readonly vector: Vector }
  | { readonly type: 'horizon', readonly vector: Vector }
  /** Requests a delta since the last announced vector, or the rest of the delta in the inbox. */
  | { readonly type: 'want', readonly request: number, readonly resume: SiteSummary['inbox'] }
  /** Answers a `want`. The header is encoded relative to the last `have` and `horizon`. */
  | { readonly type: 'delta', readonly request: number, readonly header: Uint8Array }
  /** Precedes a `want`, and describes the missing part of an interrupted delta. */
  | { readonly type: 'remainder', readonly remainder: Remainder }
  /** Like `delta`, for the remainder that came with the `want`. */
  | { readonly type: 'continuation', readonly request: number, readonly header: Uint8Array }
  | { readonly type: 'piece', readonly isLast: boolean, readonly bytes: Uint8Array }
  /** Acknowledges the oldest unacknowledged piece. */
  | { readonly type: 'stored' }
  /** The receiver takes no more pieces of this delta. `mayResume`: it may ask for the rest later. */
  | { readonly type: 'stop', readonly mayResume: boolean }
  /** The sender has abandoned this request, so the receiver must ask again. */
  | { readonly type: 'abort', readonly request: number }
  /** Asks for a vector that is read after this message has arrived. */
  | { readonly type: 'sync', readonly round: number }
  /** Answers a `sync`: the last `have` was read after that arrived. */
  | { readonly type: 'synced', readonly round: number }
  | { readonly type: 'failed', readonly task: Task, readonly code: string, readonly reason: string }
  | { readonly type: 'recovered', readonly task: Task }

const TYPES = [
  'have', 'horizon', 'want', 'delta', 'piece', 'stored', 'stop', 'abort', 'sync', 'synced', 'failed', 'recovered',
  'remainder', 'continuation'
] as const satisfies ReadonlyArray<Message['type']>

export function encodeHello ({ site, direction }: Hello, versions: VersionRange = VERSIONS): Uint8Array {
  const out = new ByteWriter()
  out.varint(versions.min)
  out.varint(versions.max)
  out.text(site)
  out.u8(DIRECTIONS.indexOf(direction))
  return out.finish()
}

/** Returns null if there is no common protocol version. Later versions may append fields. */
export function decodeHello (bytes: Uint8Array): Hello | null {
  const reader = new ByteReader(bytes)
  const versions = { min: reader.varint(), max: reader.varint() }
  if (versions.min < 1 || versions.max < versions.min) reader.fail('invalid range of versions')
  if (commonVersion(versions, VERSIONS) === 0) return null
  return { site: reader.text(NAME_BYTES_MAX), direction: readOneOf(reader, DIRECTIONS) }
}

/** Returns the vector and horizon against which the sender's next message is encoded. */
export function baseAfter (base: HeaderBase, message: Message): HeaderBase {
  if (message.type === 'have') return { ...base, vector: message.vector }
  return message.type === 'horizon' ? { ...base, horizon: message.vector } : base
}

export function encodeFrame (messages: readonly Message[], base: HeaderBase): Uint8Array {
  const last = messages.at(-1)
  const out = new ByteWriter(256 + (last?.type === 'piece' ? last.bytes.length : 0))
  for (const message of messages) {
    out.u8(TYPES.indexOf(message.type))
    writeFields(out, message, base)
    base = baseAfter(base, message)
  }
  return out.finish()
}

/** Throws a WireError. Headers and pieces are views on `bytes`, and are not checked here. */
export function decodeFrame (bytes: Uint8Array, base: HeaderBase): Message[] {
  const reader = new ByteReader(bytes)
  const messages: Message[] = []
  do {
    if (messages.length === MESSAGES_MAX) reader.fail('too many messages')
    const message = readMessage(reader, base)
    messages.push(message)
    base = baseAfter(base, message)
  } while (reader.remaining > 0)
  return messages
}

function writeFields (out: ByteWriter, message: Message, base: HeaderBase): void {
  switch (message.type) {
    case 'have': return writeVector(out, message.vector, base.vector)
    case 'horizon': return writeVector(out, message.vector, base.horizon)
    case 'want':
      out.varint(message.request)
      out.flag(message.resume !== null)
      if (message.resume === null) return
      out.hex(message.resume.id)
      return out.varint(message.resume.pieces)
    case 'remainder': return writeRemainder(out, message.remainder)
    case 'delta':
    case 'continuation':
      out.varint(message.request)
      return out.bytes(message.header)
    case 'piece':
      out.flag(message.isLast)
      return out.bytes(message.bytes)
    case 'stored': return
    case 'stop': return out.flag(message.mayResume)
    case 'abort': return out.varint(message.request)
    case 'sync':
    case 'synced': return out.varint(message.round)
    case 'failed':
      out.u8(TASKS.indexOf(message.task))
      out.text(message.code)
      return out.text(message.reason)
    case 'recovered': return out.u8(TASKS.indexOf(message.task))
    default: return message satisfies never
  }
}

function readMessage (reader: ByteReader, base: HeaderBase): Message {
  const type = readOneOf(reader, TYPES)
  switch (type) {
    case 'have': return { type, vector: readVector(reader, base.vector) }
    case 'horizon': return { type, vector: readVector(reader, base.horizon) }
    case 'want': {
      const request = reader.varint()
      const resume = reader.flag() ? { id: reader.raw(ID_BYTES).toHex(), pieces: reader.varint() } : null
      return { type, request, resume }
    }
    case 'remainder': return { type, remainder: readRemainder(reader) }
    case 'delta':
    case 'continuation': return { type, request: reader.varint(), header: reader.bytes() }
    case 'piece': return { type, isLast: reader.flag(), bytes: reader.bytes() }
    case 'stored': return { type }
    case 'stop': return { type, mayResume: reader.flag() }
    case 'abort': return { type, request: reader.varint() }
    case 'sync':
    case 'synced': return { type, round: reader.varint() }
    case 'failed': {
      const task = readOneOf(reader, TASKS)
      return { type, task, code: reader.text(CODE_BYTES_MAX), reason: reader.text(REASON_BYTES_MAX) }
    }
    case 'recovered': return { type, task: readOneOf(reader, TASKS) }
    default: return type satisfies never
  }
}

function writeRemainder (out: ByteWriter, { id, end, needs, since, isFull, rest }: Remainder): void {
  out.hex(id)
  out.varint(end)
  writeVector(out, needs)
  writeVector(out, since, needs)
  out.flag(isFull)
  out.optionalBytes(rest?.key ?? null)
  if (rest === null) return
  writeVector(out, rest.until, needs)
  out.varint(rest.sent.length)
  for (const dot of rest.sent) writeDot(out, dot)
}

function readRemainder (reader: ByteReader): Remainder {
  const [id, end, needs] = [reader.raw(ID_BYTES).toHex(), reader.varint(), readVector(reader)]
  const [since, isFull, key] = [readVector(reader, needs), reader.flag(), reader.optionalBytes()]
  const [until, sent] = [key === null ? needs : readVector(reader, needs), [] as Dot[]]
  for (let left = key === null ? 0 : reader.count(9); left > 0; left--) sent.push(readDot(reader))
  if (!covers(needs, until) || !covers(until, since)) reader.fail('the vectors of a remainder contradict each other')
  return { id, end, needs, since, isFull, rest: key && { until, key: new Uint8Array(key), sent } }
}

function readOneOf<Value> (reader: ByteReader, values: readonly Value[]): Value {
  return values[reader.u8()] ?? reader.fail('unknown tag')
}
