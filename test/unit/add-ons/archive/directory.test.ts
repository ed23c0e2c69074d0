import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { mkdir, mkdtemp, open, readdir, rm } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as turn } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { FileSlots } from '../../../../lib/add-ons/folders/file-slots.ts'
import { DirectoryFolder } from '../../../../lib/add-ons/folders/folder.ts'

const timeout = 30_000
const skip = process.platform === 'win32'

async function scratch (t: test.Test): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  t.teardown(async () => { await rm(directory, { recursive: true }) })
  return directory
}

test('hung shares leave a thread to the database, and one leaves a slot to other folders', { timeout, skip }, async (t) => {
  const directory = await scratch(t)
  const db = new ClassicLevel(join(directory, 'db'))
  await db.open()
  const fifos: string[] = []
  const reads: Array<Promise<unknown>> = []
  // Opening a FIFO blocks its thread until there is a writer, like a hard mount whose server is gone.
  const hang = (share: string): void => {
    const names = [...'abcde']
    const paths = names.map(name => join(directory, share, name))
    fs.mkdirSync(join(directory, share))
    execFileSync('mkfifo', paths)
    fifos.push(...paths)
    reads.push(...names.map(name => new DirectoryFolder(join(directory, share)).read(name)))
  }
  const release = (): void => {
    for (const fifo of fifos) fs.closeSync(fs.openSync(fifo, fs.constants.O_RDWR | fs.constants.O_NONBLOCK))
  }
  // So that a failure ends, too.
  let isStuck = false
  let releasing: NodeJS.Timeout | undefined
  const guard = setTimeout(() => { isStuck = true; releasing = setInterval(release, 5) }, timeout / 2)

  hang('one')
  await turn()
  await new DirectoryFolder(join(directory, 'healthy')).create('a.qla', new Uint8Array(1))
  for (const share of ['two', 'three']) hang(share)
  await turn()
  await db.put('a', '1')
  t.deepEqual([await db.get('a'), isStuck], ['1', false])

  clearTimeout(guard)
  releasing ??= setInterval(release, 5)
  t.equal((await Promise.all(reads)).length, 15, 'the reads end when the shares are back')
  clearInterval(releasing)
  await db.close()
})

test('an operation that times out keeps its slot until it ends, and one that waits never begins', { timeout }, async (t) => {
  const slots = new FileSlots(2)
  const begun: string[] = []
  let end = (): void => {}
  const run = (directory: string, timeoutMs: number) => slots.run(directory, timeoutMs, async () => {
    if (begun.push(directory) === 1) await new Promise<void>(resolve => { end = resolve })
  }).catch(({ code, message }) => `${code} ${message}`)
  // The timers of the slots do not keep the process alive: a system call in flight does.
  const alive = setInterval(() => {}, 1000)
  t.teardown(() => { clearInterval(alive) })
  t.match(String(await run('/hung', 1)), /^ETIMEDOUT \/hung has not answered/)
  t.match(String(await run('/second', 1)), /^ETIMEDOUT \/second has waited behind \/hung/)
  const third = run('/third', timeout)
  end()
  t.deepEqual([await third, begun], [undefined, ['/hung', '/third']])
})

test('a new folder is flushed in its parent, and made again if it is removed', { timeout, skip }, async (t) => {
  const parent = join(await scratch(t), 'disk')
  const path = join(parent, 'shop')
  const synced: string[] = []
  const { open } = fs.promises
  fs.promises.open = async (name, ...rest) => {
    const handle = await open(name, ...rest)
    const sync = handle.sync.bind(handle)
    return Object.assign(handle, { sync: async () => { await sync(); synced.push(String(name)) } })
  }
  syncBuiltinESMExports()
  t.teardown(() => { fs.promises.open = open; syncBuiltinESMExports() })
  const folder = new DirectoryFolder(path)
  const create = async (): Promise<unknown> => await folder.create('a.qla', new Uint8Array(1)).catch(String)

  t.match(String(await create()), /The parent of .*shop is missing/)
  await mkdir(parent)
  await create()
  t.deepEqual(synced.map(name => name.endsWith('.part') ? 'file' : name), [parent, 'file', path])
  await rm(path, { recursive: true })
  t.match(String(await create()), /ENOENT/)
  await create()
  t.deepEqual(await readdir(path), ['a.qla'])
  t.deepEqual([await folder.listFrom('a.qla'), await folder.listFrom('b')], [['a.qla'], []])
})

test('unfinished files are aged by the clock of the file system', { timeout }, async (t) => {
  const path = await scratch(t)
  const [running, abandoned] = ['.1.b.qlx.part', '.2.c.qlx.part']
  for (const name of [running, abandoned]) fs.writeFileSync(join(path, name), '')
  const { now } = Date
  const earlier = new Date(now() - 2 * 86_400_000)
  fs.utimesSync(join(path, abandoned), earlier, earlier)
  Date.now = () => now() + 400 * 86_400_000
  t.teardown(() => { Date.now = now })
  await new DirectoryFolder(path).create('a.qlx', new Uint8Array(1))
  t.deepEqual((await readdir(path)).sort(), [running, 'a.qlx'])
})

test('a repeated upload that fails halfway leaves the stored file whole', { timeout }, async (t) => {
  const directory = await scratch(t)
  const [folder, bytes] = [new DirectoryFolder(directory), Buffer.from('the whole file')]
  await folder.create('a.qla', bytes)
  const handle = await open(join(directory, 'a.qla'))
  await handle.close()
  const stored = (): string => fs.readFileSync(join(directory, 'a.qla'), 'utf8')
  let halfway = ''
  t.capture(Object.getPrototypeOf(handle), 'writeFile', async function (this: typeof handle) {
    await this.write(bytes.subarray(0, 5))
    halfway = stored()
    throw new Error('the share is gone')
  })
  t.match(await folder.create('a.qla', bytes).then(() => 'stored', String), /the share is gone/)
  t.deepEqual([halfway, stored()], ['the whole file', 'the whole file'])
})
