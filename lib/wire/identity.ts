import type { ByteReader, ByteWriter } from './bytes.ts'

/** Where a node can be dialled. */
export interface Address {
  host: string
  port: number
}

export function sameAddress (a: Address | null, b: Address | null): boolean {
  return a !== null && b !== null && a.host === b.host && a.port === b.port
}

/** How a node introduces itself in the handshake. See `spec/wire.md`, "Handshake". */
export interface Identity {
  /** The member's id: 16 random bytes in hex, chosen when its disk was first used. */
  id: string
  /** The incarnation number, which rises at each start. Durable before it is sent. */
  start: number
  /** The nonces of this and recent incarnations, newest first. */
  history: readonly string[]
  /** 16 bytes in hex, or the empty string as long as the node has joined no cluster. */
  cluster: string
  /** Where this node says it can be dialled, if it knows. */
  address: Address | null
  /** A human-readable name of at most 64 characters; may be empty. */
  name: string
  /** Whether the node only follows the log, and never votes or joins. */
  observer: boolean
}

/** The size of each incarnation's random nonce. Two nonces for one incarnation number reveal a cloned disk. */
export const nonceBytes = 8

/**
 * The number of nonces kept, including the current one. A clone goes undetected if it restarts more often than this
 * without meeting a peer.
 */
export const HISTORY_MAX = 64

export function writeHistory (writer: ByteWriter, history: readonly string[]): void {
  writer.varint(history.length)
  for (const nonce of history) writeNonce(writer, nonce)
}

export function readHistory (reader: ByteReader): string[] {
  const count = reader.count(nonceBytes)
  if (count < 1 || count > HISTORY_MAX) reader.fail('invalid number of nonces')
  return Array.from({ length: count }, () => readNonce(reader))
}

export function writeNonce (writer: ByteWriter, nonce: string): void {
  writer.hex(nonce)
}

export function readNonce (reader: ByteReader): string {
  return reader.raw(nonceBytes).toHex()
}
