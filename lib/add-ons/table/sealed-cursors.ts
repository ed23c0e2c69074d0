/**
 * Encrypts the cursors that lie at a row which a filter has excluded. A plain cursor would show that row's key and
 * indexed values to whoever gets the page. See "Sealed cursors" in `spec/tables.md`.
 *
 * The cipher is synchronous, because the simulator cannot replay Web Crypto.
 */
import { xchacha20poly1305 } from '@noble/ciphers/chacha.js'
import type { Cipher } from '@noble/ciphers/utils.js'
import { managedNonce } from '@noble/ciphers/utils.js'
import { codes } from '../../base/errors.ts'
import { toBytes } from '../../base/text.ts'
import { declareWrite } from '../handle/declare-write.ts'
import { fromBase64Url, toBase64Url } from './base64-url.ts'
import type { TableStorage } from './storage.ts'
import { CURSOR_KEY } from './storage.ts'

/** No plain cursor begins with this letter. */
const MARK = 's'
const KEY_BYTES = 32
/** A cursor is padded to a multiple of this length, so that its own length says little. */
const PADDED_LENGTH = 128

export function isSealed (cursor: unknown): cursor is string {
  return typeof cursor === 'string' && cursor.startsWith(MARK)
}

/** Resolves with undefined if the table has no key yet, and this process cannot store one. */
export async function seal (storage: TableStorage, cursor: string): Promise<string | undefined> {
  const key = await storedKey(storage) ?? await newKey(storage)
  if (key === undefined) return undefined
  const plain = toBytes(cursor.padEnd(Math.ceil(cursor.length / PADDED_LENGTH) * PADDED_LENGTH))
  return MARK + toBase64Url(cipherOf(storage, key).encrypt(plain))
}

/** Resolves with the plain cursor, or with '' if this table has not sealed it. A query refuses that, like any other. */
export async function unseal (storage: TableStorage, sealed: string): Promise<string> {
  const bytes = fromBase64Url(sealed.slice(MARK.length))
  const key = bytes && await storedKey(storage)
  if (bytes === undefined || key === undefined) return ''
  try {
    return new TextDecoder().decode(cipherOf(storage, key).decrypt(bytes)).trimEnd()
  } catch {
    return ''
  }
}

function cipherOf ({ handle: { env } }: TableStorage, key: string): Cipher {
  const withNonce = managedNonce(xchacha20poly1305, length => env.randomBytes(length as number))
  return withNonce(fromBase64Url(key) as Uint8Array)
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
