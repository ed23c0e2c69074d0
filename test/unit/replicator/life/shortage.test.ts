import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { AnyLevel } from '../../../../lib/base/any-level.ts'
import { isShortage } from '../../../../lib/base/shortage.ts'
import { realInternals } from '../../../../lib/replicator/internals.ts'
import { Ports } from '../../../../lib/replicator/life/ports.ts'
import { DatabaseReplicator } from '../../../../lib/replicator/replicator.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { FaultyFiles } from '../../../support/faulty-files.ts'
import { defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 120_000

const systemError = (code: string, syscall: string) => Object.assign(new Error(`${code}: ${syscall}`), { code, syscall })
const silent = { debug () {}, info () {}, warn () {}, error () {} }
/** The calls of `Files` that need a descriptor. */
const opening = ['list', 'read', 'create', 'rename', 'open']
const value = 'x'.repeat(12_000)

/** A single node whose log is in `files`, in segments of 32 KiB. */
function start (before: FaultyFiles['before'], db: AnyLevel = new MemoryLevel()) {
  const files = new FaultyFiles(new Random(1))
  files.before = before
  const directory = { take: async () => {}, files: async () => files, settle: () => null, release: async () => {} }
  const options = { log: 'files', durability: 'disk', logBytesMax: 512 * 1024, logger: silent } as const
  return { db, replicator: new DatabaseReplicator(db, options, { ...realInternals, directory: () => directory }) }
}

/** Writes through a shortage that begins with call number `first`. Returns how many calls there were. */
async function writeThrough (first: number, length: number): Promise<{ calls: number, problems: string[] }> {
  let calls = 0
  const { db, replicator } = start(async call => {
    if (!opening.includes(call)) return
    const number = calls++
    if (number >= first && number < first + length) throw systemError(first % 2 === 0 ? 'EMFILE' : 'ENFILE', 'open')
  })
  const problems: string[] = []
  replicator.on('error', error => { problems.push(error.message) })
  const keys = Array.from({ length: 8 }, (_, i) => `key ${i}`)
  for (const key of keys) {
    for (let isDone = false; !isDone && replicator.status !== 'failed';) {
      isDone = await db.put(key, value).then(() => true, () => false)
    }
  }
  if (replicator.status === 'failed') problems.push('failed')
  else if ((await db.getMany(keys)).some(found => found !== value)) problems.push('lost a write')
  await db.close()
  return { calls, problems: problems.map(problem => `${length} from call ${first}: ${problem}`) }
}

test('a node outlasts a shortage that begins at any call of its log files', { timeout }, async t => {
  const { calls } = await writeThrough(Infinity, 0)
  t.ok(calls > 10, `${calls} calls`)
  const runs = [1, 3].flatMap(length => Array.from({ length: calls }, (_, first) => writeThrough(first, length)))
  t.deepEqual((await Promise.all(runs)).flatMap(({ problems }) => problems), [])
})

test('a spare log file that finds no room stops nothing', { timeout }, async t => {
  let [isFull, refused] = [false, 0]
  const { db, replicator } = start(async call => {
    if (isFull && call === 'create' && ++refused > 0) throw systemError('ENOSPC', 'write')
  })
  await db.put('first', value)
  isFull = true
  await db.put('second', value)
  await eventually(() => refused > 0)
  await db.put('small', 'x')
  t.equal(refused, 1, 'it is not tried again with each write')
  isFull = false
  await db.put('third', value)
  t.deepEqual([replicator.status, replicator.stats().lastError], ['ready', null])
  await db.close()
})

test('a failed write of the log stays final, whatever its code', { timeout }, async t => {
  for (const code of ['EIO', 'ENOMEM']) {
    let fails = false
    const { db, replicator } = start(async call => { if (fails && call === 'write') throw systemError(code, 'fdatasync') })
    replicator.on('error', () => {})
    await db.put('key', 'value')
    fails = true
    t.equal(await errorCode(db.put('key', 'other')), 'LEVEL_STORE_FAILED')
    t.equal(replicator.status, 'failed', code)
    await db.close()
  }
})

test('a node says what it waits for, and closes during a shortage', { timeout }, async t => {
  const { db, replicator } = start(async call => { if (call === 'create') throw systemError('EMFILE', 'open') })
  await eventually(() => /shortage.*EMFILE/.test(replicator.stats().waitingFor))
  t.equal(replicator.status, 'notready')
  await db.close()
  t.equal(replicator.status, 'closed')
})

test('a write to the root that fails while the node of a sublevel waits is final', { timeout }, async t => {
  const root = new ClassicLevel(await tempDirectory(t))
  defer(t, () => root.close())
  Reflect.set(root, '_put', async () => { throw new Error('IO error: 000003.log: Input/output error') })
  let refused = 0
  const { replicator } = start(async call => {
    if (call === 'create' && ++refused > 0) throw systemError('EMFILE', 'open')
  }, root.sublevel('part'))
  replicator.on('error', () => {})
  await eventually(() => refused >= 3)
  await errorCode(root.put('key', 'value'))
  await eventually(() => replicator.status === 'failed')
  t.equal(await errorCode(replicator.ready()), 'LEVEL_STORE_FAILED')
  t.match(replicator.stats().lastError?.message ?? '', /EMFILE/)
})

test('a port is bound again after a shortage', { timeout }, async t => {
  const ports = new Ports()
  const listener = { address: { host: '127.0.0.1', port: 1 }, close: async () => {} }
  await ports.add({ listen: async () => listener }, 1)
  await ports.unbind()
  let attempts = 0
  const listen = async () => ++attempts < 3 ? await Promise.reject(systemError('EMFILE', 'listen')) : listener
  ports.bind({ listen }, error => { t.error(error) })
  await eventually(() => attempts === 3)
  await ports.unbind()
  t.equal(attempts, 3)
})

test("LevelDB's errors are told apart by their reason, not by their path", { timeout }, async t => {
  t.ok(isShortage(new Error('IO error: /db/000005.ldb: Too many open files')))
  t.ok(isShortage(new Error('IO error: /db/000005.ldb: No file descriptors available')))
  t.notOk(isShortage(new Error('IO error: /db: Too many open files/000005.log: Input/output error')))
  t.notOk(isShortage(new Error('IO error: /db/000005.log: Cannot allocate memory')), 'that may be an fsync')
})
