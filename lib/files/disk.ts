/** Durable changes of files and directories, and the handling of the file system's errors. */
import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import path from 'node:path'
import { StringDecoder } from 'node:string_decoder'
import { promisify } from 'node:util'
import { isShortage } from '../base/shortage.ts'

/** The last of the doubling pauses before `retryIfBusy()` gives up. */
const LAST_PAUSE_MS = 2560

/** Durably creates a directory and its missing parents. */
export async function makeDirectory (directory: string): Promise<void> {
  const first = await fs.promises.mkdir(directory, { recursive: true }).catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT' || path.dirname(directory) === directory) throw error
    // A recursive call reports a read-only file system as ENOENT. A plain one gives the real cause.
    await makeDirectory(path.dirname(directory))
    await fs.promises.mkdir(directory)
    return directory
  })
  if (first === undefined) return
  for (let made = directory; made.length >= first.length; made = path.dirname(made)) {
    await syncDirectory(path.dirname(made))
  }
}

/** Best effort: the directory may be a link, a mount point, or not empty. */
export async function removeIfEmpty (directory: string): Promise<void> {
  await unless(['ENOENT', 'ENOTEMPTY', 'EEXIST', 'ENOTDIR', 'EBUSY', 'EPERM', 'EACCES'], fs.promises.rmdir(directory))
}

/**
 * Writes a file and syncs its content, but not its name. Deno ignores the option `flush` of `writeFile()`, so this
 * syncs the handle itself.
 */
export async function writeSynced (
  file: string, chunks: Iterable<string | Uint8Array> | AsyncIterable<Uint8Array>
): Promise<void> {
  const handle = await retryIfBusy(() => fs.promises.open(file, 'w'))
  try {
    for await (const chunk of chunks) await handle.writeFile(chunk)
    await syncHandle(handle)
  } catch (error) {
    throw withPath(error, file)
  } finally {
    await handle.close()
  }
}

/** Even after a power cut, the file has either its old or its new contents. */
export async function replaceFile (file: string, data: string | Uint8Array, draft = `${file}.draft`): Promise<void> {
  await writeSynced(draft, [data])
  await syncDirectory(path.dirname(file), () => fs.promises.rename(draft, file))
}

/** Opens the directory, runs `change`, and syncs. Windows cannot open directories, but journals their changes. */
export async function syncDirectory (directory: string, change?: () => Promise<void>): Promise<void> {
  if (process.platform === 'win32') return await change?.()
  const handle = await retryIfBusy(() => fs.promises.open(directory, 'r'))
  try {
    await change?.()
    // Some network and FUSE file systems have no fsync for directories. Any other error may mean a loss.
    await unless(['EINVAL', 'ENOTSUP'], syncHandle(handle))
  } catch (error) {
    throw withPath(error, directory)
  } finally {
    await handle.close()
  }
}

/**
 * Syncs a file or a directory, by its descriptor if the handle lacks `sync()`, as under Yarn's Plug'n'Play. Yarn's
 * `close()` does not wait for that, so the result counts only while the handle is open.
 */
export async function syncHandle (handle: FileHandle): Promise<void> {
  try {
    await handle.sync()
  } catch (error) {
    // A failed fsync is never repeated, because a second one can succeed although the data are lost.
    if ((error as Error).message !== 'Method not implemented.') throw error
    await promisify(fs.fsync)(handle.fd)
  }
}

/** Fills `buffer` from a position of the file, and returns the filled part: less at the end of the file. */
export async function readAt (file: FileHandle, buffer: Uint8Array, position: number): Promise<Uint8Array> {
  let length = 0
  while (length < buffer.length) {
    const { bytesRead } = await file.read(buffer, length, buffer.length - length, position + length)
    if (bytesRead === 0) break
    length += bytesRead
  }
  return buffer.subarray(0, length)
}

/**
 * Reads a file from its start as UTF-8, and leaves it open. With Yarn's `createReadStream()`, the stream and the handle
 * both close the descriptor, which by the second time may belong to another file.
 */
export async function * readTextChunks (handle: FileHandle, chunkBytes: number = 2 ** 16): AsyncGenerator<string> {
  const decoder = new StringDecoder('utf8')
  const buffer = Buffer.allocUnsafe(chunkBytes)
  for (let position = 0; ;) {
    const { bytesRead } = await handle.read(buffer, 0, chunkBytes, position)
    if (bytesRead === 0) break
    position += bytesRead
    yield decoder.write(buffer.subarray(0, bytesRead))
  }
  yield decoder.end()
}

/** Adds the path, which the errors of calls with a descriptor lack. */
export function withPath (error: unknown, path: string): unknown {
  const failed = error as NodeJS.ErrnoException
  if (failed instanceof Error && failed.path === undefined) {
    failed.path = path
    failed.message += ` '${path}'`
  }
  return failed
}

/**
 * Retries for five seconds if descriptors or kernel memory run out, or Windows refuses a file that another process,
 * such as a virus scanner, has open.
 */
export async function retryIfBusy<T> (work: () => Promise<T>): Promise<T> {
  for (let pauseMs = 10; ; pauseMs *= 2) {
    try {
      return await work()
    } catch (error) {
      const isBusy = ['EACCES', 'EBUSY', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')
      const isPassing = isShortage(error) || (process.platform === 'win32' && isBusy)
      if (!isPassing || pauseMs > LAST_PAUSE_MS) throw error
      await new Promise<void>(resolve => { setTimeout(resolve, pauseMs) })
    }
  }
}

/** Resolves with undefined if `promise` rejects with one of these codes. */
export async function unless<T> (codes: readonly string[], promise: Promise<T>): Promise<T | undefined> {
  try {
    return await promise
  } catch (error) {
    if (codes.includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}
