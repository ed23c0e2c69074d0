import { codes } from '../base/errors.ts'
import type { Branch } from './choice.ts'
import { branchesOf, isWhole } from './choice.ts'
import type { Folder } from './folder.ts'
import { folderOf } from './folder.ts'
import { isUnread, Reader } from './reader.ts'
import type { Key } from './seal.ts'
import { KeyError, readKey } from './seal.ts'

export interface Verified {
  /** Nothing is damaged, and each history is one stretch. */
  whole: boolean
  /** The histories, with the moments that can be restored. Between two stretches, the archive lacks something. */
  branches: Branch[]
  files: number
  writes: number
  /** Files that are not as they were written, and why. */
  damaged: Array<{ file: string, why: string }>
}

/** Lists the histories of an archive, by the names of its files: that is cheap. */
export async function branches (folder: Folder | string, { key }: { key?: Key | undefined } = {}): Promise<Branch[]> {
  return branchesOf(await new Reader(folderOf(folder), readKey(key)).catalog())
}

/** Reads all of an archive, and proves that it can be restored. */
export async function verify (folder: Folder | string, { key }: { key?: Key | undefined } = {}): Promise<Verified> {
  const reader = new Reader(folderOf(folder), readKey(key))
  const catalog = await reader.catalog()
  const damaged: Verified['damaged'] = []
  let writes = 0
  let common: Error | null = null
  for (const file of catalog.files) {
    try {
      writes += (await reader.read(file)).writes.length
    } catch (error) {
      if ((error as { code?: unknown }).code !== codes.archiveDamaged) throw error
      if (error instanceof KeyError || isUnread(error as Error)) common ??= error as Error
      damaged.push({ file: file.name, why: (error as Error).message })
    }
  }
  // It is the key that is wrong, or the folder that is away, and not each of the files.
  if (common !== null && damaged.length === catalog.files.length) throw common
  const branches = branchesOf(catalog.without(new Set(damaged.map(({ file }) => file))))
  const whole = damaged.length === 0 && isWhole(branches)
  return { whole, branches, files: catalog.files.length, writes, damaged }
}
