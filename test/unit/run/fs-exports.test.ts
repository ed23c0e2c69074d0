/** A new release of Node.js may add a function that changes files, and that the preload does not wrap. */
import { execFileSync } from 'node:child_process'
import test from 'tape'
import { compileText } from '../../support/cluster/compile.ts'

/** Why the preload leaves an export alone. Each name also stands for its `Sync` and its promise form. */
const NOT_WRAPPED = {
  'it reads no contents, or is no function':
    'access exists stat fstat lstat statfs readdir opendir readlink realpath glob watch watchFile unwatchFile ' +
    'Dir Dirent Stats constants promises _toUnixTimestamp',
  'it takes a descriptor, which was seen when it was opened':
    'close read readv write writev ftruncate fsync fdatasync',
  'it opens its file by fs.open() or fs.openSync()':
    'createReadStream createWriteStream ReadStream WriteStream FileReadStream FileWriteStream Utf8Stream',
  'the manual says that empty folders, modes and owners are not seen, and times are no data':
    'mkdir mkdtemp chmod fchmod lchmod chown fchown lchown utimes futimes lutimes'
}

const LIST_UNCHANGED = `
  import fs from 'node:fs'
  import { watchFiles } from './lib/run/preload/files.ts'
  const list = () => [fs, fs.promises].flatMap(owner => Object.getOwnPropertyNames(owner).map(name => [name, owner[name]]))
  const before = list()
  watchFiles([], () => {})
  const after = list()
  console.log(JSON.stringify(before.filter(([, value], i) => after[i][1] === value).map(([name]) => name)))`

test('the preload wraps each export of fs and fs/promises, unless there is a reason not to', { timeout: 60_000 }, async t => {
  const output = execFileSync(process.execPath, [compileText(LIST_UNCHANGED)], { encoding: 'utf8' })
  const unchanged = new Set((JSON.parse(output) as string[]).map(name => name.replace(/Sync$/, '')))
  const classified = new Set(Object.values(NOT_WRAPPED).join(' ').split(' '))
  t.same([...unchanged.difference(classified)], [], 'wrap it in lib/run/preload, or say here why it needs no wrapper')
  t.same([...classified.difference(unchanged)], [])
})
