import { randomBytes } from 'node:crypto'
import { open, realpath, rename, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { syncDirectory, syncHandle, unless } from '../../../files/disk.ts'
import { size } from '../../../add-ons/monitor/format.ts'
import { UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { confirm } from './confirm.ts'
import { withTemporary } from './temporary.ts'

export type Write = (data: string | Uint8Array) => Promise<void>

/** Resolves symbolic links in `file`. Returns null if the user declines to overwrite it. */
export async function confirmedPath (file: string, output: Output, yes: boolean): Promise<string | null> {
  const there = await unless(['ENOENT'], stat(file))
  if (there === undefined) return file
  if (!there.isFile()) throw new UsageError(`${file} is not a regular file: omit it, and use > instead`)
  return await confirm(output, `This replaces ${file} (${size(there.size)})`, yes) ? await realpath(file) : null
}

/** Writes a temporary file that only its owner can read, fsyncs it, and renames it to `finalPath()`. */
export async function writeAtomically<Result> (
  path: string, exportTo: (write: Write) => Promise<Result>, finalPath = (): string => path
): Promise<Result> {
  const partial = `${path}.${randomBytes(4).toString('hex')}.partial`
  const file = await open(partial, 'wx', 0o600).catch(({ code }: NodeJS.ErrnoException) => {
    throw new UsageError(`${path} cannot be created (${code})`)
  })
  return await withTemporary(partial, async () => {
    let result: Result
    try {
      result = await exportTo(async data => { await file.writeFile(data) })
      await syncHandle(file)
    } catch (error) {
      (error as Error).message = `${path} was not written: ${(error as Error).message}`
      throw error
    } finally {
      await file.close()
    }
    await rename(partial, finalPath())
    // A directory that may be written but not read cannot be synced.
    await unless(['EACCES'], syncDirectory(dirname(path)))
    return result
  })
}
