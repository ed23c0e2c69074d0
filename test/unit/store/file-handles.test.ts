import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { join } from 'node:path'
import { mock } from 'node:test'
import test from 'tape'
import { readTextChunks, syncHandle } from '../../../lib/files/disk.ts'
import { defer, errorCode, tempDirectory } from '../../support/toolkit.ts'

const timeout = 30_000

test('a handle without sync() is synced by its descriptor, and a failed sync is not repeated', { timeout }, async t => {
  const failure = Object.assign(new Error('i/o error'), { code: 'EIO' })
  const fsync = mock.method(fs, 'fsync', (fd: number, done: fs.NoParamCallback) => { done(fd === 100 ? null : failure) })
  defer(t, () => { fsync.mock.restore() })
  const throwing = (fd: number, error: Error) => ({ fd, sync (): Promise<void> { throw error } }) as FileHandle
  const missing = new Error('Method not implemented.')

  await syncHandle(throwing(100, missing))
  t.equal(await errorCode(syncHandle(throwing(101, missing))), 'EIO')
  t.equal(await errorCode(syncHandle(throwing(102, failure))), 'EIO')
  t.same(fsync.mock.calls.map(call => call.arguments[0]), [100, 101])
})

test('text is read from the start, wherever a chunk splits a character, and the file stays open', { timeout }, async t => {
  const file = await fs.promises.open(join(await tempDirectory(t), 'text'), 'w+')
  defer(t, () => file.close())
  const bytes = Buffer.from('\ufeffaé€😀\n€').subarray(0, -1)
  await file.writeFile(bytes)
  for (const chunkBytes of [1, 2, 3, 5, 100]) {
    let text = ''
    for await (const chunk of readTextChunks(file, chunkBytes)) text += chunk
    t.equal(text, bytes.toString(), `in chunks of ${chunkBytes}`)
  }
})
