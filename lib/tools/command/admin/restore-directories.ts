/** A program under `run` sees a directory only while the catalog has its record, so `restore-range` restores both. */
import type { Operations } from '../../../add-ons/archive/batches.ts'
import { restoreSpan } from '../../../add-ons/archive/restore-range.ts'
import type { RestoreSource } from '../../../add-ons/archive/source.ts'
import { catalogKeys, rangeOf } from '../../../run/catalog.ts'
import type { AdminClient } from './client.ts'
import type { Range } from './keys.ts'
import { overlaps, rangeBelow } from './program-guard.ts'
import { NodeTarget } from './restore-target.ts'

const PREFIX = catalogKeys.directory('')
const RECORDS_PER_WRITE = 500

/** Writes nothing, and collects the directories that were present at the restore point, but are not now. */
class LostRecords extends NodeTarget {
  readonly names: string[] = []

  override async write (operations: Operations): Promise<number> {
    for (const operation of operations) {
      if (operation.type !== 'put' || Buffer.from(operation.value).toString() !== 'present') continue
      this.names.push(Buffer.from(operation.key).toString('utf8', PREFIX.length))
    }
    return 0
  }
}

/**
 * Resolves with the destroyed directories that a restore of `range` brings back. If the range had no keys, it is
 * probably wrong, so only a directory that lies wholly within it counts.
 */
export async function destroyedIn (
  client: AdminClient, source: RestoreSource, range: Range, hadKeys: boolean
): Promise<string[]> {
  const includes = (key: string): boolean => {
    const directory = rangeOf(key.slice(PREFIX.length))
    if (hadKeys) return overlaps(range, directory)
    return range.gte.compare(directory.gte) <= 0 && (range.lt ?? directory.lt).compare(directory.lt) >= 0
  }
  const { gte, lt } = rangeBelow(PREFIX)
  const lost = new LostRecords(client)
  await restoreSpan(source, { gte: String(gte), lt: String(lt), includes }, lost, { overwrite: true })
  return lost.names
}

/**
 * Call it before the keys are written. The next term would delete those of a directory that is still marked as
 * destroyed, and without any record they would appear in a new directory of that name.
 */
export async function restoreRecords (client: AdminClient, names: readonly string[]): Promise<void> {
  for (let i = 0; i < names.length; i += RECORDS_PER_WRITE) {
    const entries = names.slice(i, i + RECORDS_PER_WRITE)
      .map(name => ({ key: catalogKeys.directory(name), value: 'present' }))
    await client.call('put', { entries })
  }
}
