/** Warnings about dumps that may lack keys or TTLs. */
import type { AnyLevel } from '../../base/any-level.ts'
import { isBytes } from '../../base/is-bytes.ts'
import { kernelOf } from '../../replicator/kernel/kernel.ts'
import { endOf } from '../http-api/protocol.ts'
import type { StoredRange } from './part-warning.ts'
import { partWarning } from './part-warning.ts'
import { keepsTtls, mayHaveTtls, rootOf } from './ttls.ts'

type Bounds = Partial<Record<'gt' | 'gte' | 'lt' | 'lte', unknown>>

const NO_TTLS = "This dump has no TTLs, so its keys will not expire. To keep them, set the option 'ttl' to true; " +
  'false drops them without this warning'

export function warnOfPart (db: AnyLevel, bounds: Bounds): void {
  const kernel = kernelOf({ db: rootOf(db).root })
  const { warning } = kernel === null ? {} : partWarning(kernel, storedRange(db, bounds))
  if (warning !== undefined) process.emitWarning(`This dump may be incomplete. ${warning}`)
}

/**
 * Warns if the dump may drop TTLs. Call only after a successful read. Never rejects, because a dump may be rescuing a
 * damaged store.
 */
export async function warnOfTtls (db: AnyLevel, bounds: Bounds): Promise<void> {
  if (await mayHaveTtls(db, storedRange(db, bounds)).catch(() => keepsTtls(db))) process.emitWarning(NO_TTLS)
}

/** Converts bounds to root keys. As for iterators, `gte` and `lte` take precedence. */
function storedRange (db: AnyLevel, { gt, gte, lt, lte }: Bounds): StoredRange {
  const prefix = Buffer.from(rootOf(db).prefix)
  const stored = (key: unknown, ...rest: number[]): Buffer | undefined =>
    isBytes(key) ? Buffer.concat([prefix, key, Buffer.from(rest)]) : undefined
  return { gte: stored(gte) ?? stored(gt, 0) ?? prefix, lt: stored(lte, 0) ?? stored(lt) ?? endOf(prefix) }
}
