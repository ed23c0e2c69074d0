import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto'
import { promisify } from 'node:util'
import { brotliCompress, brotliCompressSync, brotliDecompress, brotliDecompressSync, constants } from 'node:zlib'
import { isBytes } from '../../base/bytes.ts'
import { simulations } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { decodeFile } from '../../files/text.ts'

// See `spec/archive.md` for the file format.
const MAGIC = Buffer.from('QLA')
/** The format of files with hidden keys. All others have format 1. */
export const HIDDEN_FORMAT = 2
const ENCRYPTED = 1
const HEAD_BYTES = 5
const NONCE_BYTES = 12
const TAG_BYTES = 16
const DIGEST_BYTES = 32
/** Limits decompression. No writer produces larger content. */
const CONTENT_BYTES_MAX = 2 ** 30
/** Quality 1 is twice as fast as deflate, and compresses better. */
const BROTLI_OPTIONS = { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } }

/** Brotli's output chunk size. Each chunk costs a turn of the event loop. */
const CHUNK_BYTES = 2 ** 20
/** Up to this size, compressing synchronously is faster than using the thread pool. */
const SMALL_BYTES = 16_384

const compressAsync = promisify(brotliCompress) as (bytes: Uint8Array, options: object) => Promise<Buffer>
const decompressAsync = promisify(brotliDecompress) as (bytes: Uint8Array, options: object) => Promise<Buffer>

/** A key for AES-256: 32 bytes, or 64 hex digits, also as the content of a text file. */
export type Key = Uint8Array | string

export function readKey (key: Key | undefined): Uint8Array | null {
  if (key === undefined) return null
  if (isBytes(key) && key.length === 32) return key
  const text: unknown = isBytes(key) ? decodeFile(key) : key
  if (typeof text !== 'string' || !/^[0-9a-f]{64}$/i.test(text.trim())) {
    throw new TypeError("The option 'key' must be 32 bytes, or 64 hex digits")
  }
  return Buffer.from(text.trim(), 'hex')
}

/** Compresses the content, encrypts it if there is a key, and appends a checksum that also covers `name`. */
export async function seal (
  name: string, content: Uint8Array, key: Uint8Array | null, format = 1
): Promise<Uint8Array> {
  const compressed = content.length <= SMALL_BYTES || simulations.running > 0
    ? brotliCompressSync(content, BROTLI_OPTIONS)
    : await compressAsync(content, { ...BROTLI_OPTIONS, chunkSize: CHUNK_BYTES })
  const head = Buffer.from([...MAGIC, format, key === null ? 0 : ENCRYPTED])
  const parts = [head, compressed]
  if (key !== null) {
    const nonce = randomBytes(NONCE_BYTES)
    const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.concat([head, Buffer.from(name)]))
    parts.splice(1, 1, nonce, cipher.update(compressed), cipher.final(), cipher.getAuthTag())
  }
  return Buffer.concat([...parts, digestOf(name, parts)])
}

/** Why a file cannot be unsealed. */
export type Flaw = 'damaged' | 'newer' | 'key' | 'large'

/** Overrides the archive's defaults, for other kinds of files. */
export interface UnsealOptions {
  readonly contentBytesMax?: number
  readonly formatMax?: number
  readonly errorOf?: (flaw: Flaw, why: string, cause?: unknown) => Error
}

/** Reverses `seal()`. By default, rejects with LEVEL_ARCHIVE_DAMAGED if the bytes, name or key are wrong. */
export async function unseal (
  name: string, bytes: Uint8Array, key: Uint8Array | null, options: UnsealOptions = {}
): Promise<Uint8Array> {
  const {
    contentBytesMax: maxOutputLength = CONTENT_BYTES_MAX,
    formatMax = HIDDEN_FORMAT,
    errorOf = (flaw, why, cause) => flaw === 'key' ? new KeyError(name, why, cause) : damagedError(name, why, cause)
  } = options
  const file = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const end = file.length - DIGEST_BYTES
  if (end < HEAD_BYTES || !file.subarray(0, 3).equals(MAGIC)) {
    throw errorOf('damaged', 'it is incomplete, or has an unknown format')
  }
  if (!digestOf(name, [file.subarray(0, end)]).equals(file.subarray(end))) {
    throw errorOf('damaged', 'its checksum is wrong')
  }
  const [format, flags] = [file[3] as number, file[4] as number]
  if (format > formatMax || flags > ENCRYPTED) throw errorOf('newer', 'a newer version of this package has written it')
  let compressed = file.subarray(HEAD_BYTES, end)
  if (flags === ENCRYPTED) {
    if (key === null) throw errorOf('key', 'it is encrypted, and there is no key')
    try {
      const decipher = createDecipheriv('aes-256-gcm', key, compressed.subarray(0, NONCE_BYTES), {
        authTagLength: TAG_BYTES
      })
      decipher
        .setAAD(Buffer.concat([file.subarray(0, HEAD_BYTES), Buffer.from(name)]))
        .setAuthTag(compressed.subarray(-TAG_BYTES))
      compressed = Buffer.concat([decipher.update(compressed.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()])
    } catch (error) {
      throw errorOf('key', 'it was encrypted with another key', error)
    }
  }
  try {
    const isSync = compressed.length <= SMALL_BYTES / 4 || simulations.running > 0
    if (isSync) return brotliDecompressSync(compressed, { maxOutputLength })
    return await decompressAsync(compressed, { maxOutputLength, chunkSize: CHUNK_BYTES })
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ERR_BUFFER_TOO_LARGE') {
      throw errorOf('large', `its content has more than ${maxOutputLength} bytes`, error)
    }
    throw errorOf('damaged', 'its content cannot be decompressed', error)
  }
}

/** `bytes` must have passed `unseal()`. */
export function isEncrypted (bytes: Uint8Array): boolean {
  return bytes[HEAD_BYTES - 1] === ENCRYPTED
}

/** `bytes` must have passed `unseal()`. */
export function formatOf (bytes: Uint8Array): number {
  return bytes[MAGIC.length] as number
}

export function damagedError (name: string, why: string, cause?: unknown): ReplicatorError {
  return new ReplicatorError(codes.archiveDamaged, damageOf(name, why), { cause })
}

/** The encryption key is wrong or missing. The file may be intact. */
export class KeyError extends ReplicatorError {
  constructor (name: string, why: string, cause?: unknown) {
    const remedy = "give the right one (the option 'key', for the command QUORUM_LEVEL_KEY)"
    super(codes.archiveDamaged, damageOf(name, `${why}: ${remedy}`), { cause })
  }
}

/** A `catch()` handler: returns null for a damaged file, and rethrows other errors, including `KeyError`. */
export function unlessDamaged (error: Error): null {
  if ((error as { code?: unknown }).code !== codes.archiveDamaged || error instanceof KeyError) throw error
  return null
}

function damageOf (name: string, why: string): string {
  return `The file ${name} of the archive cannot be used: ${why}`
}

function digestOf (name: string, parts: readonly Uint8Array[]): Buffer {
  const hash = createHash('sha256').update(name).update('\n')
  for (const part of parts) hash.update(part)
  return hash.digest()
}
