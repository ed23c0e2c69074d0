/** Bounds the values that a request loads beside its reply. A caller chooses the keys, and may have stored anything. */
import { codes, ReplicatorError } from '../../base/errors.ts'
import { toBytes } from '../../base/text.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Data } from '../../database/private-api.ts'
import type { SizeEstimator } from '../serve/value-sizes.ts'
import { STEP_BYTES, stepEnd } from '../serve/values.ts'

/** The most keys of a read's first step, and the most values of any step that are known to be large. */
export const STEP_KEYS = 16
/**
 * Steps grow quickly, because each costs turns of the event loop, which add up to a timeout on a busy node. Their limit
 * bounds the large values whose size the node has not learned yet.
 */
const [GROWTH, LONG_STEP_KEYS] = [8, 1024]

/** Returns how many of the keys, from `start` on, one store read may load; at least one. */
export function stepLength<Key> (
  keys: readonly Key[], start: number, sizes: SizeEstimator, storedKeyOf: (key: Key) => Data = key => key as Data
): number {
  const count = Math.max(STEP_KEYS, Math.min(LONG_STEP_KEYS, GROWTH * start))
  const of = (key: Uint8Array): number =>
    Math.max(sizes.tightOf(key), sizes.known(key) > 0 ? STEP_BYTES / STEP_KEYS : 0)
  return stepEnd(keys.slice(start, start + count).map(key => toBytes(storedKeyOf(key))), 0, { of }, count)
}

/** Throws LEVEL_TOO_LARGE if one read holds more than the node's whole read budget. `what` names its values. */
export function assertWithinBudget (bytes: number, what: () => string): void {
  const { value: bytesMax } = fixedLimits.clientsReadBytes
  if (bytes <= bytesMax) return
  const message = `${what()} exceed ${bytesMax} bytes in one read: delete the large values, or read fewer`
  throw new ReplicatorError(codes.tooLarge, message, { outcome: 'aborted' })
}
