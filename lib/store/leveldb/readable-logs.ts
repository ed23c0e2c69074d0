import { open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { retryIfBusy, unless, withPath } from '../../files/disk.ts'

const READ_BYTES = 1024 * 1024

/**
 * Rejects with the system's error, which names the file, unless every write-ahead log can be read to its end. Call it
 * before LevelDB opens: that skips what it cannot read, and then deletes the log.
 */
export async function assertReadableLogs (location: string): Promise<void> {
  const names = await unless(['ENOENT', 'ENOTDIR'], retryIfBusy(() => readdir(location))) ?? []
  for (const name of names) {
    // Another process may still have the database, and delete a log meanwhile.
    if (/^\d+\.log$/.test(name)) await unless(['ENOENT'], readToEnd(join(location, name)))
  }
}

async function readToEnd (path: string): Promise<void> {
  const file = await retryIfBusy(() => open(path))
  try {
    const buffer = Buffer.allocUnsafe(READ_BYTES)
    for (let position = 0, length = READ_BYTES; length > 0; position += length) {
      length = (await file.read(buffer, 0, READ_BYTES, position)).bytesRead
    }
  } catch (error) {
    throw withPath(error, path)
  } finally {
    await file.close()
  }
}
