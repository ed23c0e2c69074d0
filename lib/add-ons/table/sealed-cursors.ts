/**
 * Encrypts the cursors that lie at a row which a filter has excluded. A plain cursor would show that row's key and
 * indexed values to whoever gets the page. See "Sealed cursors" in `spec/tables.md`.
 *
 * The cipher is SIV with HMAC as its function. Web Crypto is asynchronous, which the simulator cannot replay.
 */
import { codes } from '../../base/errors.ts'
import { toBytes } from '../../base/text.ts'
import { equalBytes } from '../../net/equal-bytes.ts'
import type { Hmac } from '../../net/hmac.ts'
import { hmacWith } from '../../net/hmac.ts'
import { declareWrite } from '../handle/declare-write.ts'
import { fromBase64Url, toBase64Url } from './base64-url.ts'
import type { TableStorage } from './storage.ts'
import { CURSOR_KEY } from './storage.ts'

/** No plain cursor begins with this letter. */
const MARK = 's'
const KEY_BYTES = 32
const TAG_BYTES = 16
const BLOCK_BYTES = 32
/** A cursor is padded to a multiple of this length, so that its own length says little. */
const PADDED_LENGTH = 128

export function isSealed (cursor: unknown): cursor is string {
  return typeof cursor === 'string' && cursor.startsWith(MARK)
}

/** Resolves with undefined if the table has no key yet, and this process cannot store one. */
export async function seal (storage: TableStorage, cursor: string): Promise<string | undefined> {
  const key = await storedKey(storage) ?? await newKey(storage)
  if (key === undefined) return undefined
  const hmac = hmacWith(toBytes(key))
  const plain = toBytes(cursor.padEnd(Math.ceil(cursor.length / PADDED_LENGTH) * PADDED_LENGTH))
  const tag = tagOf(hmac, plain)
  return MARK + toBase64Url([...tag, ...crypt(hmac, tag, plain)])
}

/** Resolves with the plain cursor, or with '' if this table has not sealed it. A query refuses that, like any other. */
export async function unseal (storage: TableStorage, sealed: string): Promise<string> {
  const bytes = fromBase64Url(sealed.slice(MARK.length))
  const key = bytes && await storedKey(storage)
  if (bytes === undefined || key === undefined) return ''
  const hmac = hmacWith(toBytes(key))
  const tag = bytes.subarray(0, TAG_BYTES)
  const plain = crypt(hmac, tag, bytes.subarray(TAG_BYTES))
  return equalBytes(tag, tagOf(hmac, plain)) ? new TextDecoder().decode(plain).trimEnd() : ''
}

function tagOf (hmac: Hmac, plain: Uint8Array): Uint8Array {
  return hmac(toBytes('tag/'), plain).subarray(0, TAG_BYTES)
}

/** Encrypts or decrypts, in counter mode. */
function crypt (hmac: Hmac, tag: Uint8Array, bytes: Uint8Array): Uint8Array {
  const length = Math.ceil(bytes.length / BLOCK_BYTES)
  const stream = Array.from({ length }, (_, block) => [...hmac(toBytes(`${block}/`), tag)]).flat()
  return Uint8Array.from(bytes, (byte, i) => byte ^ (stream[i] as number))
}

async function storedKey (storage: TableStorage): Promise<string | undefined> {
  const [key] = await storage.read(undefined, [CURSOR_KEY])
  return key
}

async function newKey (storage: TableStorage): Promise<string | undefined> {
  // A read must not wait for the end of an outage, as on an offline observer.
  if (storage.handle.outage(0) !== null) return undefined
  return await storage.transaction(async tx => {
    declareWrite(tx, true)
    const [stored] = await storage.read(tx, [CURSOR_KEY])
    if (stored !== undefined) return stored
    const key = toBase64Url(storage.handle.env.randomBytes(KEY_BYTES))
    await storage.put(tx, CURSOR_KEY, key)
    return key
  }).catch((error: { code?: unknown }) => {
    if (error.code !== codes.unauthorized) throw error
    return undefined
  })
}
