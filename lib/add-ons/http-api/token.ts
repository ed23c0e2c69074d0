import { createHash, timingSafeEqual } from 'node:crypto'
import { isBytes } from '../../base/bytes.ts'

/** What `readToken()` accepts, for messages. */
export const TOKEN_RULE = '16 to 1,024 ASCII characters without spaces, such as the output of: openssl rand -hex 32'

/** Returns the token trimmed, since headers cannot carry surrounding whitespace; null if invalid. */
export function readToken (given: unknown): string | null {
  const text = isBytes(given) ? Buffer.from(given).toString() : given
  return typeof text === 'string' && /^[!-~]{16,1024}$/.test(text.trim()) ? text.trim() : null
}

/** Keeps and compares only digests, whose fixed length prevents timing leaks. */
export function tokenCheck (token: string): (given: unknown) => boolean {
  const wanted = digestOf(token)
  return given => typeof given === 'string' && timingSafeEqual(digestOf(given), wanted)
}

function digestOf (text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
