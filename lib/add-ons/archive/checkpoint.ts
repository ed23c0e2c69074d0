import { hiddenKey } from '../../replicator/kernel/hidden.ts'
import { requireKernel } from '../../replicator/kernel/kernel.ts'
import { ARCHIVE_SUBLEVEL, beginsWith } from '../../store/own-keys.ts'
import type { Operation } from '../../wire/operations.ts'
import { operationsOf } from '../../wire/operations.ts'
import { ownKeysOf } from './own-keys.ts'
import type { Replicated } from './replicated.ts'

const KEY = 'checkpoint/'
/** Below level 3. */
const PREFIX = Buffer.from(`!${ARCHIVE_SUBLEVEL}!${KEY}`)
/** Once, they had a sublevel that an application may have, too. */
const OLD_PREFIX = Buffer.from('!checkpoints!')
const PREFIXES = [Buffer.from(hiddenKey('archive', KEY)), PREFIX, OLD_PREFIX]
/** A name has up to 1,000 characters, of up to three bytes. */
const BYTES_MAX = 4096

export async function putCheckpoint (replicator: Replicated, name: string): Promise<void> {
  const space = requireKernel(replicator).hidden
  if (space.level === 0) await replicator.sync()
  const key = `${KEY}${name}`
  if (space.exists) {
    return await space.write([{ type: 'put', key: hiddenKey('archive', key), value: Buffer.from('0') }])
  }
  await ownKeysOf(replicator.db).put(key, 0)
  // The level has risen meanwhile.
  if (space.exists) await ownKeysOf(replicator.db).del(key)
}

/**
 * From level 3 on, deletes the keys of earlier checkpoints, and resolves with true. The archive has their names: to
 * put them again would name another moment.
 */
export async function dropOldCheckpoints (replicator: Replicated): Promise<boolean> {
  if (!requireKernel(replicator).hidden.exists) return false
  const [own, range] = [ownKeysOf(replicator.db), { gte: KEY, lt: 'checkpoint0' }]
  // Even an empty `clear()` is an event of the database.
  if ((await own.keys({ ...range, limit: 1 }).all()).length > 0) await own.clear(range)
  return true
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
