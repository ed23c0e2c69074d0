/**
 * Replaces the methods of a `FileHandle` that do not work under Yarn's Plug'n'Play, where `fs.promises.open()` returns
 * Yarn's own class around a real descriptor.
 */
import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { StringDecoder } from 'node:string_decoder'
import { promisify } from 'node:util'

/**
 * Syncs a file or a directory, by its descriptor if the handle does not implement `sync()`. Yarn's `close()` does not
 * wait for that, so the result counts only while the handle is open.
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
