/** Installs packages at its first run. The trace needs Linux and strace. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { compatLevel } from '../../../../lib/add-ons/compat/index.ts'
import { compileText } from '../../../support/cluster/compile.ts'
import { oldStores } from '../../../support/old-stores.ts'
import { defer, manual, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 300_000
const run = promisify(execFile)

test("the manual's example stores its value in RocksDB", { timeout }, async (t) => {
  const [{ RocksLevel }, directory] = await Promise.all([oldStores(), tempDirectory(t)])
  class InDirectory extends RocksLevel {
    constructor (location: string) { super(join(directory, location)) }
  }
  const inDirectory = (store: any, options: any) => compatLevel(store, { ...options, location: join(directory, options.location) })
  const scope = { RocksLevel: InDirectory, Replicator, compatLevel: inDirectory }
  const { db, replicator } = await manual('docs/reference/stores.md').run<any>('rocksdb', scope, '{ db, replicator }')
  const { status } = replicator
  await db.close()
  const store = new InDirectory('data')
  defer(t, () => store.close())
  t.deepEqual([status, await store.get('greeting')], ['ready', '{"text":"hello"}'])
})

/** Each write has a key of its own, which the program prints as soon as the write has resolved. */
const program = `
  import { writeSync } from 'node:fs'
  import { Replicator } from './index.ts'
  import { compatLevel } from './lib/add-ons/compat/index.ts'
  import { addressOf, Switchboard } from './test/unit/replicator/trio.ts'

  const [url, directory] = process.argv.slice(2)
  const { RocksLevel } = await import(url)
  // Without compression, the trace shows the keys in the write-ahead log.
  const open = name => compatLevel(new RocksLevel(directory + '/' + name, { walCompression: false }))

  async function write (key, call) {
    await call(key)
    writeSync(1, 'resolved ' + key + '\\n')
  }

  async function writeAll (name, db, options) {
    await write('<' + name + ' put>', key => db.put(key, 'value', options))
    await write('<' + name + ' del>', key => db.del(key, options))
    await write('<' + name + ' batch>', key => db.batch([{ type: 'put', key, value: 'value' }], options))
    await write('<' + name + ' chained>', key => db.batch().put(key, 'value').write(options))
  }

  const bare = open('bare')
  await bare.open()
  await writeAll('unsynced', bare, {})
  await writeAll('synced', bare, { sync: true })
  await bare.close()

  const board = new Switchboard()
  const patient = { failureTimeoutMs: 120_000, writeTimeoutMs: 120_000, demotion: 'off' }
  const nodes = ['a', 'b', 'c'].map((name, i) => {
    const [db, address] = [open(name), addressOf(i + 1)]
    const peers = [1, 2, 3].filter(port => port !== i + 1).map(addressOf)
    const replicator = Replicator(db, { name, ...address, peers, transport: board.transport(i + 1), ...patient })
    board.add({ db, replicator, address })
    return { name, db, replicator }
  })
  await Promise.all(nodes.map(({ replicator }) => replicator.ready()))
  for (const { name, db, replicator } of nodes) {
    await writeAll(name, db, {})
    await write('<' + name + ' transaction>', key => replicator.transaction(async tx => { tx.put(key, 'value') }))
  }
  await Promise.all(nodes.map(({ db }) => db.close()))
`

/** For each key, the stores that had written it to a write-ahead log and then synced that file, when its write resolved. */
function syncedStores (trace: string): Record<string, string> {
  const calls = [...trace.matchAll(/^\d+ +(\w+)\((\d+)<(.*?)>(?=[,)])(.*)$/gm)]
    .map(([, name, descriptor, path, rest]) => ({ isSync: name!.endsWith('sync'), descriptor, path: path!, rest: rest! }))
  const found: Record<string, string> = {}
  for (const [end, { descriptor, rest }] of calls.entries()) {
    const key = descriptor === '1' ? /"resolved (<.*>)/.exec(rest)?.[1] : undefined
    if (key === undefined) continue
    const before = calls.slice(0, end)
    const stores = before
      .filter(({ path, rest }, i) => rest.includes(key) && before.slice(i).some(later => later.isSync && later.path === path))
      .flatMap(({ path }) => /(\w+)\/\d+\.log$/.exec(path)?.[1] ?? [])
    found[key] = [...new Set(stores)].sort().join()
  }
  return found
}

test('a trace shows that RocksDB has synced a write on every node before it resolves', { timeout }, async (t) => {
  const [{ url }, directory] = await Promise.all([oldStores(), tempDirectory(t)])
  await run(process.execPath, ['scripts/programs/install-strace.js'])
  const file = join(directory, 'trace')
  // With -z, a call is listed only if it has succeeded, and in one line at the moment of its return.
  const flags = ['-f', '--seccomp-bpf', '-z', '-y', '-s', '65536', '-e', 'trace=write,pwrite64,fsync,fdatasync', '-o', file]
  await run('strace', [...flags, process.execPath, compileText(program), url, directory])

  const methods = ['put', 'del', 'batch', 'chained']
  t.deepEqual(syncedStores(readFileSync(file, 'utf8')), Object.fromEntries([
    ...methods.map(method => [`<unsynced ${method}>`, '']),
    ...methods.map(method => [`<synced ${method}>`, 'bare']),
    ...['a', 'b', 'c'].flatMap(name => [...methods, 'transaction'].map(method => [`<${name} ${method}>`, 'a,b,c']))
  ]))
})
