const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{')

/**
 * Whether JSON has more than about `max` values, without parsing it. A parsed value takes far more memory than its
 * text: `{}` has two bytes.
 */
export function hasMoreValues (json: Uint8Array, max: number): boolean {
  let values = 0
  for (let i = 0; i < json.length; i++) {
    const byte = json[i]
    if (byte === QUOTE) {
      for (i++; i < json.length && json[i] !== QUOTE; i++) if (json[i] === BACKSLASH) i++
    } else if ((byte === COMMA || byte === BRACKET || byte === BRACE) && ++values > max) {
      return true
    }
  }
  return false
}
