/** The names and formats of an exchange's files. See `spec/exchange-folder.md`. */
import { createHash } from 'node:crypto'
import { isBytes } from '../../../base/bytes.ts'
import type { Flaw } from '../../folders/seal.ts'
import { isEncrypted, unseal } from '../../folders/seal.ts'
import type { Environment } from '../../../base/env.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { ByteReader, ByteWriter, WireError } from '../../../wire/bytes.ts'
import { crc32c } from '../../../wire/crc32c.ts'
import type { Header } from '../model/delta.ts'
import { damagedError, decodeHeader, encodeHeader, HEADER_BYTES_MAX, PIECE_BYTES_MAX } from '../model/delta.ts'

const FORMAT = 1
const CONTENT_BYTES_MAX = HEADER_BYTES_MAX + PIECE_BYTES_MAX + 32
/** Leaves room for the overhead of `seal()` on incompressible content. */
export const FILE_BYTES_MAX = HEADER_BYTES_MAX + PIECE_BYTES_MAX + 2 ** 20
const RANDOM_DIGITS = 12
const NAME = /^([0-9a-f]{16})(?:-(0|[1-9]\d{0,8}|damaged))?\.qlx$/

/** Identifies a file of a delta: the head file, a numbered piece, or the damage marker. */
export type FilePart = 'head' | number | 'damaged'

export function fileNameOf (id: string, part: FilePart): string {
  return part === 'head' ? `${id}.qlx` : `${id}-${part}.qlx`
}

/** Returns null for unrelated files. */
export function parseName (name: string): { id: string, part: FilePart } | null {
  const [, id, part] = NAME.exec(name) ?? []
  if (id === undefined) return null
  return { id, part: part === undefined ? 'head' : part === 'damaged' ? part : Number(part) }
}

/** A random id for a delta. Its last digits let the cluster recognise its own files without reading them. */
export function newId (cluster: string, env: Environment): string {
  return signed(env.randomBytes(RANDOM_DIGITS / 2).toHex(), cluster)
}

/** Whether `newId()` has made this id for the cluster. One in 65,536 other ids passes, too. */
export function isIdOf (id: string, cluster: string): boolean {
  return id === signed(id.slice(0, RANDOM_DIGITS), cluster)
}

function signed (random: string, cluster: string): string {
  return random + createHash('sha256').update(random + cluster).digest('hex').slice(0, 16 - RANDOM_DIGITS)
}

/** `body` is the only piece of a small delta, or the count and total size of the piece files. */
export interface HeadFile {
  readonly header: Header
  readonly body: Uint8Array | { readonly pieces: number, readonly bytes: number }
}

export function encodeHead ({ header, body }: HeadFile): Uint8Array {
  const out = new ByteWriter(256)
  out.u8(FORMAT)
  out.bytes(encodeHeader(header))
  if (isBytes(body)) {
    out.varint(0)
    out.bytes(body)
  } else {
    out.varint(body.pieces)
    out.varint(body.bytes)
  }
  return out.finish()
}

/** Throws like `decodeHeader()`. */
export function decodeHead (content: Uint8Array): HeadFile {
  try {
    const reader = new ByteReader(content)
    const format = reader.u8()
    if (format > FORMAT) {
      throw new ReplicatorError(codes.upgrade, `It has format ${format}: upgrade quorum-level at this site`)
    }
    if (format < FORMAT) reader.fail('unknown format')
    const header = decodeHeader(reader.bytes())
    const pieces = reader.varint()
    const body = pieces === 0 ? reader.bytes() : { pieces, bytes: reader.varint() }
    reader.end()
    return { header, body }
  } catch (error) {
    throw error instanceof WireError ? damagedError(error.message, error) : error
  }
}

/** The file is intact, but its encryption does not match this site's key. */
export class WrongKeyError extends ReplicatorError {
  constructor (why: string, cause?: unknown) {
    super(codes.exchangeDamaged, `${why}: all sites need the same option 'key'`, { cause })
  }
}

/** The file is truncated or corrupt, possibly because it is still being copied. */
export class TornFileError extends ReplicatorError {
  /** Length and checksum, which change while the file is being copied. */
  readonly fingerprint: string

  constructor (why: string, bytes: Uint8Array, cause?: unknown) {
    super(codes.exchangeDamaged, why, { cause })
    this.fingerprint = `${bytes.length} ${crc32c(bytes)}`
  }
}

/** The content of a file. Rejects with LEVEL_EXCHANGE_DAMAGED, LEVEL_UPGRADE_NEEDED or LEVEL_TOO_LARGE. */
export async function contentOf (name: string, bytes: Uint8Array, key: Uint8Array | null): Promise<Uint8Array> {
  const errorOf = (flaw: Flaw, why: string, cause?: unknown): Error => {
    if (flaw === 'key') return new WrongKeyError(why, cause)
    if (flaw === 'damaged') return new TornFileError(why, bytes, cause)
    return new ReplicatorError(flaw === 'newer' ? codes.upgrade : codes.tooLarge, why, { cause })
  }
  if (bytes.length > FILE_BYTES_MAX) throw errorOf('large', `it has more than ${FILE_BYTES_MAX} bytes`)
  const content = await unseal(name, bytes, key, { contentBytesMax: CONTENT_BYTES_MAX, formatMax: 1, errorOf })
  // Reject plaintext, which anyone with write access could have forged.
  if (key !== null && !isEncrypted(bytes)) throw new WrongKeyError('it is not encrypted')
  return content
}
