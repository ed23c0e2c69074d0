/** The idempotency keys that a restore brings back, so that the new cluster recognises retries. */
import { fixedLimits } from '../../config/limits.ts'
import { digestOf } from '../../core/model/idempotency.ts'
import { encodeOperations } from '../../wire/operations.ts'
import type { Content, RememberedKeys } from './content.ts'

/** The recent keys of a file with the timestamp `fileTime`, for a restore to the moment `now`. */
export function idempotencyKeysIn ({ head, writes }: Content, fileTime: number, now: number): RememberedKeys {
  const since = now - fixedLimits.recentKeysMs.value
  const keys = fileTime > since ? [...head.keys ?? []] : []
  for (const write of writes) {
    const operations = write.key !== '' && write.time > since ? [...write.operations] : null
    // An ephemeral key is not restored, so a retry has to put it again.
    if (operations === null || operations.some(each => each.type === 'put' && each.lasts === 'owned')) continue
    keys.push([write.key, digestOf(encodeOperations(operations))])
  }
  return keys
}
