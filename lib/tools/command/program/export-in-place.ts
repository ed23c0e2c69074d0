/**
 * `quorum-level export --in-place`. Its steps, after any of which it may be killed:
 *
 * 1. Write the placeholders that this machine lacks.
 * 2. Write a draft of each directory inside its placeholder. Compare a real LevelDB with the cluster instead.
 * 3. Record the export in the cluster, write the files, and remove the placeholders of destroyed directories.
 * 4. Move each draft's tables beside the placeholder, and then its CURRENT over it.
 *
 * So each directory either bars the plain program or has all its data, and a repetition replaces no real LevelDB.
 */
import { createHash } from 'node:crypto'
import { open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Stop } from '../../../add-ons/monitor/program-records.ts'
import { parseStop, programKeys } from '../../../add-ons/monitor/program-records.ts'
import { makeDirectory, removeIfEmpty, syncDirectory, syncHandle, unless } from '../../../files/disk.ts'
import type { Catalog } from '../../../run/catalog.ts'
import { BYTES } from '../../../run/catalog.ts'
import type { Declaration } from '../../../run/declarations.ts'
import { Layout } from '../../../run/declarations.ts'
import { assertDeclared } from '../../../run/directories.ts'
import { BARRIER } from '../../../run/file-rules.ts'
import type { Found } from '../../../run/placeholder.ts'
import {
  assertUnused, assertWritable, completePlaceholders, contentsOf, DATA_FILE, listDirectories, removeAdvice,
  removeBarrier
} from '../../../run/placeholder.ts'
import { place } from '../../../run/placing.ts'
import type { AdminClient } from '../admin/client.ts'
import { dataOf } from '../admin/data.ts'
import { withShadow } from '../admin/shadow.ts'
import { UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine } from '../printable.ts'
import { DurableCopy } from './durable-copy.ts'
import type { Exported, Sink } from './export-source.ts'
import { fetchCatalog, isProgramActive, presentIn, readCluster } from './export-source.ts'
import { AFTER_FAILED_SCRIPT, readRecord, readStop, swapRecord } from './records.ts'
import { assertClosed, withLock } from './source.ts'

/** The export does not know the node's directory. No declared path is in this one. */
const NO_NODE = '/dev/null'

export async function exportInPlace (
  client: AdminClient, declarations: readonly Declaration[], force: boolean, output: Output
): Promise<Exported> {
  const data = dataOf(client, output)
  const layout = await Layout.resolve(declarations, NO_NODE)
  const expected = await fetchCatalog(data)
  const found = await checkMachine(expected, layout)
  const exported: Stop = { ...await assertStopped(client, force), isExported: true }
  /** Rejects unless the stop is as before. After this, neither the cluster's program nor a script begins. */
  async function recordExport (): Promise<void> {
    const seen = await readRecord(client, programKeys.stop)
    const stop = seen && parseStop(seen.toString())
    if (!isDeepStrictEqual({ ...stop, isExported: true }, exported)) {
      throw new Error('The program or a script has run during the export, which may lack its writes. Export again')
    }
    if (stop?.isExported !== true && !await swapRecord(client, programKeys.stop, seen, exported)) await recordExport()
  }
  // The record of a declaration can be deleted, and then its directories have no path.
  const paths = new Map(presentIn(expected).flatMap(name => {
    const path = layout.pathOf(name)
    return path === undefined ? [] : [[name, path] as const]
  }))
  const unlisted = found.filter(({ name }) => !paths.has(name))
  const foreign = unlisted.find(({ contents }) => contents === 'database')
  if (foreign !== undefined) throw otherDataError(foreign.path)
  await completePlaceholders(found)
  for (const [name, path] of paths) {
    if (contentsOf(path) === 'database') continue
    await makeDirectory(dirname(path))
    await syncDirectory(dirname(path), () => place({ id: expected.id, name }, path, layout))
  }

  async function replaceAll (): Promise<Exported> {
    const drafted: string[] = []
    async function sinkOf (name: string): Promise<Sink> {
      const path = paths.get(name) as string
      if (contentsOf(path) === 'database') return comparisonWith(path)
      drafted.push(path)
      await rm(draftOf(path), { recursive: true, force: true })
      return await DurableCopy.create(draftOf(path))
    }
    try {
      const { counts, catalog, pin } = await readCluster(data, expected, sinkOf, output, [...paths.keys()])
      await recordExport()
      // The machine of a pin has later contents than the cluster.
      const files = layout.files.filter(({ name, path }) => catalog.files.has(name) && !pin?.paths.includes(path))
      for (const { name, path } of files) await replaceFile(path, catalog.files.get(name) ?? null, output)
      for (const { path } of unlisted.reverse()) await removeDestroyed(path, layout)
      for (const path of drafted) await moveTables(path)
      for (const path of drafted) {
        await syncDirectory(path, () => rename(join(draftOf(path), 'CURRENT'), join(path, 'CURRENT')))
      }
      for (const path of paths.values()) await removeGuards(path)
      await recordExport()
      return {
        directories: [...counts].map(([name, entries]) => ({ name, path: paths.get(name) as string, entries })),
        files: files.flatMap(({ name, path }) => catalog.files.get(name) === null ? [] : { name, path })
      }
    } finally {
      for (const path of drafted) await rm(draftOf(path), { recursive: true, force: true })
    }
  }
  // A second export would replace the drafts of this one. Both would lock the same directory.
  const [first] = paths.values()
  return first === undefined ? await replaceAll() : await withLock(first, replaceAll)
}

/** Rejects unless the declarations and the placeholders are the cluster's. Changes nothing. */
async function checkMachine (catalog: Catalog, layout: Layout): Promise<Found[]> {
  assertDeclared(catalog, layout)
  const lacking = [...catalog.files.keys()].find(name => !layout.files.some(one => one.name === name))
  if (lacking !== undefined) throw new UsageError(`The cluster also has a file: add --file ${lacking}=PATH`)
  for (const { path } of layout.replicated) await assertWritable(path)
  const found = await listDirectories(layout)
  await assertClosed(found.map(({ path }) => path))
  for (const { name, path, contents } of found) {
    if (contents === 'database') continue
    assertUnused(path, name, contents, catalog.id)
    const { uid } = await stat(join(path, 'CURRENT'))
    if (uid === process.getuid?.()) continue
    throw new UsageError(`${path} belongs to user ${uid}, who could not use the export. Run this as that user`)
  }
  return found
}

/** Rejects unless the program is stopped. Resolves with the stop's record, which any start or script changes. */
async function assertStopped (client: AdminClient, force: boolean): Promise<Stop> {
  const stop = await readStop(client)
  if (stop === null) {
    throw new UsageError("First run 'quorum-level program stop', so that no machine serves the cluster's data later")
  }
  if (await isProgramActive(client)) {
    throw new UsageError("The program is still stopping, or a script of 'exec' is running. Export when it has ended")
  }
  const failed = stop.unfinished.at(-1)
  if (failed !== undefined && !force) {
    throw new UsageError(printableInLine(`A script has failed on ${failed.name}. ${AFTER_FAILED_SCRIPT}`))
  }
  return stop
}

/** The barrier is on the directory's file system, and no supervisor takes its contents for a database. */
function draftOf (path: string): string { return join(path, BARRIER, 'export') }

/** Removes the parts of a placeholder other than CURRENT. */
function removeGuards (path: string): Promise<void> {
  return syncDirectory(path, () => removeAdvice(path).then(() => removeBarrier(path)))
}

/** Only a killed export leaves tables or logs beside a completed placeholder. LevelDB would replay such a log. */
async function removeLeftovers (path: string): Promise<void> {
  for (const name of await readdir(path)) if (DATA_FILE.test(name)) await rm(join(path, name))
}

async function moveTables (path: string): Promise<void> {
  // Beside tables, a placeholder that a power cut has left blank would count as a database.
  await syncFile(join(path, 'CURRENT'))
  await removeLeftovers(path)
  const names = (await readdir(draftOf(path))).filter(name => DATA_FILE.test(name))
  await syncDirectory(path, async () => {
    for (const name of names) await rename(join(draftOf(path), name), join(path, name))
  })
}

/** Lets the plain program create the directory again. CURRENT goes last, since a repetition searches for that. */
async function removeDestroyed (path: string, layout: Layout): Promise<void> {
  await syncDirectory(path, () => removeLeftovers(path))
  await removeGuards(path)
  await syncDirectory(path, () => rm(join(path, 'CURRENT')))
  if (!layout.isLinkTarget(path)) await removeIfEmpty(path)
}

/** A sink that rejects at its end unless the real LevelDB has the same entries, as after an earlier export. */
function comparisonWith (path: string): Sink {
  const cluster = new EntryDigest()
  return {
    put (key, value) { cluster.add(key, value); return undefined },
    async finish () {
      const own = new EntryDigest()
      await withShadow(path, async db => {
        for await (const [key, value] of db.iterator<Buffer, Buffer>(BYTES)) own.add(key, value)
      })
      if (own.end() !== cluster.end()) throw otherDataError(path)
    },
    async close () {}
  }
}

class EntryDigest {
  readonly #hash = createHash('sha256')

  add (key: Buffer, value: Buffer): void {
    this.#hash.update(`${key.length} ${value.length} `).update(key).update(value)
  }

  end (): string { return this.#hash.digest('hex') }
}

function otherDataError (path: string): UsageError {
  return new UsageError(
    `${path} holds a real LevelDB that differs from the cluster's data, so nothing was replaced. Move it away, and ` +
      'export again. If the plain program has written it since an earlier export, then put it back'
  )
}

/** Keeps other contents beside the file. Writes into it, as a supervisor does, so that a mounted file works too. */
async function replaceFile (path: string, wanted: Buffer | null, output: Output): Promise<void> {
  const present = await unless(['ENOENT'], readFile(path)) ?? null
  const mode = present === null ? 0o600 : (await stat(path)).mode
  if (!isDeepStrictEqual(present, wanted)) {
    if (present !== null) {
      const kept = `${path}.before-export-${createHash('sha256').update(present).digest('hex').slice(0, 8)}`
      await writeFile(kept, present, { mode: 0o600 })
      await syncFile(kept)
      output.note(printableInLine(`${path} differs from the cluster's file. This machine's copy is kept as ${kept}`))
      if (wanted === null || (mode & 0o200) === 0) await syncDirectory(dirname(path), () => rm(path))
    }
    if (wanted !== null) await makeDirectory(dirname(path)).then(() => writeFile(path, wanted, { mode }))
  }
  // A supervisor does not sync the files that it lays down.
  if (wanted !== null) await syncFile(path)
}

async function syncFile (path: string): Promise<void> {
  const handle = await open(path, 'r')
  await syncDirectory(dirname(path), () => syncHandle(handle)).finally(() => handle.close())
}
