/**
 * Reads the program's directories and files from an archive, in two passes. The first checks the files, and finds the
 * catalog and the last operation on each key. The second writes those operations, so no older value reaches the disk.
 */
import { sep } from 'node:path'
import type { Catalog as ArchiveCatalog } from '../../../add-ons/archive/catalog.ts'
import type { Write } from '../../../add-ons/archive/content.ts'
import { LastOperations } from '../../../add-ons/archive/last-operations.ts'
import type { Restored } from '../../../add-ons/archive/restore.ts'
import { restoredBy } from '../../../add-ons/archive/restore.ts'
import type { CheckedPlan } from '../../../add-ons/archive/source.ts'
import { RestoreSource } from '../../../add-ons/archive/source.ts'
import { filesOf } from '../../../add-ons/archive/plan.ts'
import { CATALOG, parseCatalog } from '../../../run/catalog.ts'
import type { Operation } from '../../../wire/operations.ts'
import type { Moment } from '../archive-moment.ts'
import { UsageError } from '../command.ts'
import { loadClassicLevel } from '../load-classic-level.ts'
import type { Output } from '../output.ts'
import { exportInto } from './export-folder.ts'
import type { Exported } from './export-source.ts'
import { presentIn, reportPin } from './export-source.ts'
import { InterleavedCopies } from './interleaved-copies.ts'

const SEPARATOR = '!'.charCodeAt(0)

export async function exportArchive (
  moment: Moment, listing: ArchiveCatalog, folder: string, output: Output
): Promise<Exported & Restored> {
  if (folder.startsWith(moment.folder.toString() + sep)) throw new UsageError('TARGET must not be inside the archive')
  // Report a missing package before the whole archive is read.
  await loadClassicLevel()
  const source = new RestoreSource(moment)
  let checked!: CheckedPlan
  const exported = await exportInto(folder, async draft => {
    const last = new LastOperations(draft)
    const records = new CatalogRecords()
    try {
      const onFile = (files: number, of: number): void => { output.progress('checking', files / of / 2) }
      checked = await source.check(listing, await source.resolveRequest(listing), onFile, async (index, writes) => {
        records.add(index, writes)
        await last.add(index, writes)
      })
      await last.finish()
    } finally {
      await last.close()
    }
    const catalog = parseCatalog(records.entries)
    if (catalog === null) {
      throw new UsageError("This archive is not of a cluster that 'adopt' has made. For its keys, use 'restore'")
    }
    const copies = new InterleavedCopies(draft, presentIn(catalog))
    await copyEntries(source, checked, last, copies, output).finally(() => copies.close())
    return { counts: copies.counts, catalog, pin: reportPin(records.entries, output) }
  })
  return { ...exported, ...restoredBy(checked) }
}

async function copyEntries (
  source: RestoreSource, checked: CheckedPlan, last: LastOperations, copies: InterleavedCopies, output: Output
): Promise<void> {
  const files = filesOf(checked.plan).length
  for await (const { index, writes } of source.writes(checked, () => true)) {
    for (const write of last.select(index, writes)) {
      for (const operation of write.last) {
        const name = sublevelOf(operation.key)
        if (!isLasting(operation) || !copies.counts.has(name)) continue
        const flushed = copies.put(name, operation.key.subarray(name.length + 2), operation.value)
        if (flushed !== undefined) await flushed
      }
    }
    output.progress('writing', (files + index) / files / 2)
  }
  await copies.finish()
}

/** The entries of the program's catalog, as of the last file that was added. */
class CatalogRecords {
  readonly #values = new Map<string, Buffer>()

  get entries (): Array<[key: Buffer, value: Buffer]> {
    return [...this.#values].map(([key, value]) => [Buffer.from(key), value])
  }

  /** Index 0 starts over, for another restore plan. */
  add (index: number, writes: readonly Write[]): void {
    if (index === 0) this.#values.clear()
    for (const { operations } of writes) {
      for (const operation of operations) {
        if (sublevelOf(operation.key) !== CATALOG) continue
        const key = Buffer.from(operation.key).toString()
        if (isLasting(operation)) this.#values.set(key, Buffer.from(operation.value))
        else this.#values.delete(key)
      }
    }
  }
}

/** An ephemeral key ends with its owner. */
function isLasting (operation: Operation): operation is Extract<Operation, { type: 'put' }> {
  return operation.type === 'put' && operation.lasts !== 'owned'
}

/** Empty for a key outside all sublevels. */
function sublevelOf (key: Uint8Array): string {
  const end = key[0] === SEPARATOR ? key.indexOf(SEPARATOR, 1) : -1
  return end === -1 ? '' : Buffer.from(key.buffer, key.byteOffset, end).toString('latin1', 1)
}
