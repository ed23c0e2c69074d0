import { beginsWith } from '../../base/bytes.ts'
import { hiddenKey } from '../../replicator/kernel/hidden.ts'
import { requireKernel } from '../../replicator/kernel/kernel.ts'
import { ARCHIVE_SUBLEVEL } from '../../store/own-keys.ts'
import type { Operation } from '../../wire/operations.ts'
import { operationsOf } from '../../wire/operations.ts'
import { ownKeysOf } from './own-keys.ts'
import type { Replicated } from './replicated.ts'

const KEY = 'checkpoint/'
/** The prefix of checkpoint keys below protocol level 3. */
const PREFIX = Buffer.from(`!${ARCHIVE_SUBLEVEL}!${KEY}`)
/** The prefix in early releases, which an application's own sublevel may share. */
const OLD_PREFIX = Buffer.from('!checkpoints!')
const PREFIXES = [Buffer.from(hiddenKey('archive', KEY)), PREFIX, OLD_PREFIX]
/** Larger writes cannot be checkpoints: a name has at most 1,000 characters of three bytes. */
const BYTES_MAX = 4096

export async function putCheckpoint (replicator: Replicated, name: string): Promise<void> {
  const space = requireKernel(replicator).hidden
  if (space.level === 0) await replicator.sync()
  const key = `${KEY}${name}`
  if (space.exists) {
    return await space.write([{ type: 'put', key: hiddenKey('archive', key), value: Buffer.from('0') }])
  }
  await ownKeysOf(replicator.db).put(key, 0)
  // The protocol level rose during the put, so remove the old-style key.
  if (space.exists) await ownKeysOf(replicator.db).del(key)
}

/**
 * From protocol level 3 on, deletes old-style checkpoint keys, and returns true. They are not migrated: the archive has
 * them, and rewriting them would name a different moment.
 */
export async function dropOldCheckpoints (replicator: Replicated): Promise<boolean> {
  if (!requireKernel(replicator).hidden.exists) return false
  const [own, range] = [ownKeysOf(replicator.db), { gte: KEY, lt: 'checkpoint0' }]
  // Check first, because even an empty `clear()` emits an event.
  if ((await own.keys({ ...range, limit: 1 }).all()).length > 0) await own.clear(range)
  return true
}

/** Returns the name of the checkpoint that this encoded write creates, or null. */
export function checkpointIn (body: Uint8Array): string | null {
  // Cheap checks avoid decoding most writes.
  if (body.length > BYTES_MAX) return null
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length)
  return PREFIXES.some(prefix => bytes.includes(prefix)) ? checkpointOf(operationsOf(body)) : null
}

/** Like `checkpointIn()`, for a decoded write. */
export function checkpointOf ([put, other]: Iterable<Operation>): string | null {
  // A real checkpoint is a single put. In a larger batch, the key was copied from another database.
  if (put?.type !== 'put' || other !== undefined || put.key.length > BYTES_MAX) return null
  const prefix = PREFIXES.find(prefix => beginsWith(put.key, prefix))
  if (prefix === undefined || put.value.length !== 1 || Buffer.from(put.value).toString() !== '0') return null
  return Buffer.from(put.key.subarray(prefix.length)).toString()
}
