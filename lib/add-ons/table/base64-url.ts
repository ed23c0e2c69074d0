/** The unpadded base64url of cursors, without `Buffer`, which a page lacks. */

export function toBase64Url (bytes: Iterable<number>): string {
  let binary = ''
  for (const byte of bytes) binary += String.fromCharCode(byte)
  return btoa(binary).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** Undefined if `text` is malformed, or is too short or too long for a cursor. */
export function fromBase64Url (text: string): Uint8Array<ArrayBuffer> | undefined {
  if (!/^[\w-]{11,140000}$/.test(text) || text.length % 4 === 1) return undefined
  return Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), char => char.charCodeAt(0))
}
