import tape from 'tape'
import { compareBytes } from '../../../lib/base/bytes.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { Disk } from '../../../lib/node/disk.ts'
import { readOptions } from '../../../lib/replicator/read-options.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Directory } from '../../../lib/store/files.ts'
import { RESERVED } from '../../../lib/store/keys.ts'
import { encodePromise, expiryStart, logFileKey, promiseKey } from '../../../lib/store/layout.ts'
import { FaultyFiles } from '../../support/faulty-files.ts'
import { recordingStore, unexpected } from '../store/store-setup.ts'

/** What becomes of a first start if this happens when it notes that the log is in files, and how many of these are open then. */
async function start (onNote: (stop: () => void) => void): Promise<[outcome: string, open: number]> {
  const store = await recordingStore()
  const files = new FaultyFiles(new Random(1))
  const directory: Directory = { take: async () => {}, files: async () => files, settle: () => null, release: async () => {} }
  let open = 0
  let isStopping = false
  files.before = async (call) => { open += call === 'open' ? 1 : call === 'close' ? -1 : 0 }
  store.before = async ({ operations }) => {
    if (operations.some(({ key }) => compareBytes(key, logFileKey) === 0)) onNote(() => { isStopping = true })
  }
  const host = { input: unexpected, fail: unexpected, warn: unexpected, isClosing: () => false }
  const opening = Disk.open(store, directory, readOptions(), realEnvironment, host, () => isStopping)
  const outcome = await opening.then(disk => disk === null ? 'stopped' : 'open', (error: { code: string }) => error.code)
  return [outcome, open]
}

tape('a start that does not come to its end leaves no file open', { timeout: 10_000 }, async (t) => {
  t.deepEqual(await start(() => {}), ['open', 1], 'one to write to')
  t.deepEqual(await start(stop => { stop() }), ['stopped', 0])
  t.deepEqual(await start(() => { throw new Error('no space') }), ['LEVEL_STORE_FAILED', 0])
})

tape('a node ends at once, also while it reads more data than it can in that time', { timeout: 10_000 }, async (t) => {
  const store = await recordingStore()
  const nextTurn = (): Promise<void> => new Promise(resolve => { setImmediate(resolve) })
  const { entries, keys } = store
  store.entries = async function * (range, size) {
    if (range.lt === RESERVED) for (;; await nextTurn()) yield [[new Uint8Array(1), new Uint8Array(1)]]
    yield * entries(range, size)
  }
  store.keys = async function * (range, options) {
    if (range.gte === expiryStart) for (;; await nextTurn()) yield [new Uint8Array(10)]
    yield * keys(range, options)
  }
  const host = { input: unexpected, fail: unexpected, warn: unexpected, isClosing: () => false }
  const vow = encodePromise({ epoch: 1, to: '', members: [], cluster: '1c'.repeat(16) })
  await store.batch([{ type: 'put', key: promiseKey, value: vow }], { sync: true })
  const disk = (await Disk.open(store, null, readOptions(), realEnvironment, host, () => false))?.disk
  disk?.begin()
  disk?.execute({ type: 'digest', position: 0 })
  await nextTurn()
  await disk?.end(true)
  t.ok(disk, 'a comparison of the data, and a search for keys that go by themselves')
})

tape('a database that another process has opened since is not stale', { timeout: 10_000 }, async (t) => {
  const store = await recordingStore()
  const host = { input: unexpected, fail: unexpected, warn: unexpected, isClosing: () => false }
  const begin = async (): Promise<Disk> => (await Disk.open(store, null, readOptions(), realEnvironment, host, () => false))?.disk as Disk
  const [first, second] = [await begin(), await begin()]
  first.markStale()
  await first.end(false)
  const third = await begin()
  t.equal(third.identity.start, second.identity.start + 1)
  third.markStale()
  await third.end(false)
  t.equal((await begin().catch((error: unknown) => error) as { code?: string }).code, 'LEVEL_STALE_IDENTITY', 'but an old image is')
})
