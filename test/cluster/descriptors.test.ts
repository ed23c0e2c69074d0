import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { bundle } from '../support/cluster/compile.ts'
import { tempDirectory } from '../support/toolkit.ts'

const timeout = 120_000
const skip = process.platform === 'win32'

test('LevelDB is reopened after it has run out of file descriptors', { timeout, skip }, async t => {
  const script = join(bundle({ program: 'test/support/descriptors-process.ts' }), 'program.js')
  for (const fault of ['write-ahead log', 'compaction']) {
    const command = ['-c', 'ulimit -n 256 && exec "$@"', 'sh', process.execPath, script, await tempDirectory(t), fault]
    const { stdout } = await promisify(execFile)('sh', command)
    t.deepEqual(JSON.parse(stdout), {
      during: 'notready',
      warned: true,
      isSameNode: true,
      values: ['kept', 'written'],
      lost: 0,
      iterator: 'LEVEL_ITERATOR_NOT_OPEN'
    }, fault)
  }
})
