/** The files that commands read secrets from, and write data to. */
import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'tape'
import { secretFormsOf } from '../../../../lib/tools/command/secret.ts'
import { deskOf, startNode } from '../../../support/admin.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 30_000

test('a secret is tried as it was saved, and then trimmed', { timeout }, async (t) => {
  const [file, secret] = [join(await tempDirectory(t), 'secret'), 'the secret of the members']
  for (const saved of [secret, `${secret}\n`, `\uFEFF${secret}\r\n`]) {
    await writeFile(file, saved)
    t.deepEqual((await secretFormsOf(file, {})).map(String), [...new Set([saved, secret])])
  }
})

test('only its owner can read a dump, whatever the umask', { timeout }, async (t) => {
  const [{ node }, { run, folder }] = [await startNode(t), await deskOf(t)]
  const umask = process.umask(0)
  defer(t, () => process.umask(umask))
  const file = join(folder, 'dump.ndjson')
  t.equal((await run(`dump ${node}`, file)).code, 0)
  t.equal((await stat(file)).mode & 0o777, 0o600)
})
