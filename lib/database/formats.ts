import { codes, ReplicatorError } from '../base/errors.ts'
import { toText } from '../base/text.ts'
import type { Data, Format, PrivateLevel } from './private-api.ts'

/**
 * Throws if an encoding gave null or undefined for a key or value. Some stores take that for an empty one, others fail
 * with a misleading message. The codes are those of abstract-level for `undefined`.
 */
export function assertEncoded (data: Data | null | undefined, what: 'key' | 'value'): asserts data is Data {
  if (data != null) return
  const message =
    `This ${what} cannot be encoded: JSON, for example, has no functions or symbols`
  throw Object.assign(new TypeError(message), { code: `LEVEL_INVALID_${what.toUpperCase()}` })
}

/** Copies a key or value that must outlive the call that passed it. */
export function copyData (data: Data): Data {
  // A Buffer's own `slice()` returns a view. This call copies, and preserves the type.
  return typeof data === 'string' ? data : Uint8Array.prototype.slice.call(data)
}

export interface NativeFormat {
  readonly format: 'buffer' | 'view'
  /** Returns the bytes in a form that the store may retain, copying if necessary. */
  keep (bytes: Uint8Array): Uint8Array
}

/** Determines the store's binary format. Throws if it can store only text. */
export function nativeFormat (root: PrivateLevel): NativeFormat {
  const format = binaryFormat(root)

  // A store that accepts both text and bytes must convert them, so it already copies.
  const copies = root.keyEncoding('utf8').format === 'utf8'
  if (copies) return { format, keep: (bytes) => bytes }

  // Other stores may retain the given object, or clone its whole underlying buffer (IndexedDB). A value sliced from a
  // network frame must not keep that frame alive.
  const view = root.valueEncoding('view')
  const asBuffer = view.format === 'buffer'

  return {
    format,
    keep (bytes) {
      const whole = bytes.length === bytes.buffer.byteLength
      if (asBuffer) return view.encode(whole ? bytes : new Uint8Array(bytes)) as Uint8Array
      if (!whole) return new Uint8Array(bytes)
      return bytes.constructor === Uint8Array ? bytes : new Uint8Array(bytes.buffer as ArrayBuffer)
    }
  }
}

/** Precedes the version number of a value of `versioned()`. No UTF-8 text begins with this byte. */
export const VERSION_MARK = 0xff
export const CHECK_VERSION = Symbol('checkVersion')

/** A root that throws if bytes with this version must not be read as text. */
interface ChecksVersions { [CHECK_VERSION] (version: number): void }

/** Returns a function that copies bytes into a format, as the store would return them. Strings pass unchanged. */
export function dataOf (root: PrivateLevel): (bytes: Data, format: Format | undefined) => Data {
  // A store that has both binary formats, like classic-level, gives a Buffer for either.
  const givesBuffers = binaryFormat(root) === 'buffer'
  return (bytes, format) => {
    if (typeof bytes === 'string') return bytes
    if (format === 'utf8') {
      if (bytes[0] === VERSION_MARK) (root as Partial<ChecksVersions>)[CHECK_VERSION]?.(bytes[1] ?? 0)
      return toText(bytes)
    }
    const copy = new Uint8Array(bytes)
    return givesBuffers ? root.valueEncoding('buffer').encode(copy) : copy
  }
}

function binaryFormat (root: PrivateLevel): 'buffer' | 'view' {
  let format: string | null = null
  let cause: unknown

  try {
    format = root.keyEncoding('buffer').format
  } catch (error) {
    // abstract-level throws this if the store has no format for bytes.
    cause = error
  }
  if (format === 'buffer' || format === 'view') return format

  throw new ReplicatorError(codes.notSupported,
    'The database keeps its data as text, but replication needs one that keeps bytes: ' +
    'its native format must be \'buffer\' or \'view\'', { cause })
}
