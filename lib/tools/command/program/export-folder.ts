/**
 * The TARGET of `export`: a new folder, which appears only when all of it is on disk. It is written as a draft, and
 * renamed. Each export removes all earlier drafts of its TARGET, since it cannot know whether their processes live. An
 * export that has lost its draft in this way fails.
 */
import { randomInt } from 'node:crypto'
import { existsSync } from 'node:fs'
import { chmod, mkdir, readdir, rename, rm, rmdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { makeDirectory, syncDirectory, unless, writeSynced } from '../../../files/disk.ts'
import type { Catalog } from '../../../run/catalog.ts'
import { CATALOG, componentsOf } from '../../../run/catalog.ts'
import { withTemporary } from '../admin/temporary.ts'
import type { Exported, Reading } from './export-source.ts'

/** LevelDB would create a removed draft again, but without this folder. No program has a directory of this name. */
const MARKER = CATALOG

/** `fill` writes and syncs the directories in the folder `draft`. The files of its catalog are then added. */
export async function exportInto (folder: string, fill: (draft: string) => Promise<Reading>): Promise<Exported> {
  const draft = await makeDraft(folder)
  return await withTemporary(draft, async () => {
    const marker = join(draft, MARKER)
    const { counts, catalog } = await fill(draft).finally(() => {
      if (!existsSync(marker)) throw new Error(`Another export into ${folder} has begun, and replaces this one`)
    })
    const names = await writeFiles(catalog, draft)
    await syncDirectory(draft, () => rmdir(marker))
    // This fails if another process has put anything into `folder` meanwhile.
    await syncDirectory(dirname(folder), () => rename(draft, folder))
    return {
      directories: [...counts].map(([name, entries]) => ({ name, path: pathIn(folder, name), entries })),
      files: names.map(name => ({ name, path: join(folder, name) }))
    }
  })
}

export function pathIn (folder: string, name: string): string {
  return join(folder, ...componentsOf(name))
}

async function makeDraft (folder: string): Promise<string> {
  const parent = dirname(folder)
  const prefix = `${basename(folder)}.incomplete-export-`
  const newPath = (): string => join(parent, prefix + randomInt(2 ** 47))
  await makeDirectory(parent)
  for (const name of await readdir(parent)) {
    if (!name.startsWith(prefix) || !/^\d+$/.test(name.slice(prefix.length))) continue
    // Rename it first, so that its export cannot finish with half of it.
    const doomed = newPath()
    await unless(['ENOENT'], rename(join(parent, name), doomed))
    await rm(doomed, { recursive: true, force: true })
  }
  const draft = newPath()
  await mkdir(join(draft, MARKER), { recursive: true, mode: 0o700 })
  return draft
}

/** Writes each `--file`, and resolves with their names. A file may hold a key, so only its owner can read it. */
async function writeFiles ({ files }: Catalog, draft: string): Promise<string[]> {
  const written: string[] = []
  for (const [name, contents] of files) {
    if (contents === null) continue
    const path = pathIn(draft, name)
    await syncDirectory(draft, () => writeSynced(path, [contents]).then(() => chmod(path, 0o600)))
    written.push(name)
  }
  return written
}
