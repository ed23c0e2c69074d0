import type { Operation } from '../wire/operations.ts'
import { operationsOf } from '../wire/operations.ts'
import type { OwnKeys } from './own-keys.ts'
import { beginsWith, OWN_PREFIX } from './own-keys.ts'

const KEY = 'checkpoint/'
const PREFIX = Buffer.concat([OWN_PREFIX, Buffer.from(KEY)])
/** Once, they had a sublevel that an application may have, too. */
const OLD_PREFIX = Buffer.from('!checkpoints!')
const PREFIXES = [PREFIX, OLD_PREFIX]
/** A name has up to 1,000 characters, of up to three bytes. */
const BYTES_MAX = 4096

export async function putCheckpoint (own: OwnKeys, name: string): Promise<void> {
  await own.put(`${KEY}${name}`, 0)
}

/** The name of the checkpoint that this write makes; null if none. */
export function checkpointIn (body: Uint8Array): string | null {
  // Most are not looked into.
  if (body.length > BYTES_MAX) return null
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length)
  return PREFIXES.some(prefix => bytes.includes(prefix)) ? checkpointOf(operationsOf(body)) : null
}

/** The same for a write that is decoded. */
export function checkpointOf ([put, other]: Iterable<Operation>): string | null {
  // It is a write of its own: with others, it was copied from another database, and says nothing of this one.
  if (put?.type !== 'put' || other !== undefined || put.key.length > BYTES_MAX) return null
  const prefix = PREFIXES.find(prefix => beginsWith(put.key, prefix))
  if (prefix === undefined || put.value.length !== 1 || Buffer.from(put.value).toString() !== '0') return null
  return Buffer.from(put.key.subarray(prefix.length)).toString()
}
