/** The unpadded base64url of cursors, without `Buffer`, which a page lacks. */

export function toBase64Url (bytes: Uint8Array): string {
  return bytes.toBase64({ alphabet: 'base64url', omitPadding: true })
}

/** Undefined if `text` is malformed, or is too short or too long for a cursor. */
export function fromBase64Url (text: string): Uint8Array<ArrayBuffer> | undefined {
  if (!/^[\w-]{11,140000}$/.test(text) || text.length % 4 === 1) return undefined
  return Uint8Array.fromBase64(text, { alphabet: 'base64url' })
}
