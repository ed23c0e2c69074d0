const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const encoder = new TextEncoder()
/** V8 keeps typed arrays up to this size on its heap. TextEncoder allocates off-heap, which is slower. */
const SHORT_TEXT_MAX = 64

/** Encodes a string as UTF-8; returns bytes without copying. */
export function toBytes (data: string | Uint8Array): Uint8Array {
  if (typeof data !== 'string') return data
  if (data.length > SHORT_TEXT_MAX) return encoder.encode(data)
  const bytes = new Uint8Array(data.length)
  for (let i = 0; i < data.length; i++) {
    const code = data.charCodeAt(i)
    if (code > 0x7f) return encoder.encode(data)
    bytes[i] = code
  }
  return bytes
}

/** Decodes stored UTF-8, as a store does: a leading U+FEFF is kept. For a user's file, see `lib/files/text.ts`. */
export function toText (bytes: Uint8Array): string {
  return decoder.decode(bytes)
}

/** One character for each byte, so that the text sorts like the bytes, and can be the key of a `Map`. */
export function keyString (key: Uint8Array): string {
  if (key.length <= 4096) return String.fromCharCode.apply(null, key as unknown as number[])
  return keyString(key.subarray(0, key.length >> 1)) + keyString(key.subarray(key.length >> 1))
}
