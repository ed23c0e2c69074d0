/** Sites that are killed again and again during a large transfer, in virtual time. A piece has two keys. */
import test from 'tape'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { runSite } from '../../../support/sites.ts'
import { INTERVAL_MS, systemError, WatchedFolder } from './folder-sites.ts'

const timeout = 60_000
const KEYS = Array.from({ length: 24 }, (_, i) => `key ${i + 10}`)
const HOUR_MS = 3_600_000

function world (seed: number) {
  const cluster = new SimCluster({ seed, names: [] })
  const folder = new WatchedFolder()
  const pass = (ms: number) => cluster.run(() => false, ms)
  async function start (site: string) {
    const machine = cluster.names.includes(site) ? cluster.machine(site) : cluster.addMachine(site, [])
    machine.start()
    await cluster.until(machine.replicator.ready())
    const { db } = machine
    return {
      ...runSite(machine.replicator, { name: 'test', site, folder, intervalMs: INTERVAL_MS }, 2),
      machine,
      put: (keys: string[], value: string) => cluster.until(db.batch(keys.map(key => ({ type: 'put', key, value })))),
      del: (key: string) => cluster.until(db.del(key)),
      all: () => cluster.until(db.iterator().all())
    }
  }
  /** The folder takes so many more files, and then fails. */
  function cutAfter (files: number, isTorn: boolean): void {
    let created = 0
    folder.before = (call, name) => {
      if (call === 'create' && ++created === files + 1 && isTorn) folder.files.set(name, Uint8Array.of(1))
      if (created > files) throw systemError('ENOTCONN')
    }
  }
  return { cluster, folder, pass, start, cutAfter }
}

for (const seed of [1, 2, 3, 4]) {
  test(`an upload continues after kills, with writes in between (seed ${seed})`, { timeout }, async (t) => {
    const { cluster, folder, pass, start, cutAfter } = world(seed)
    let a = await start('a')
    await a.put(KEYS, 'first')
    for (let run = 0; run < 12; run++) {
      cutAfter(2 + (seed + run) % 2, (seed + run) % 3 === 0)
      await pass(3 * INTERVAL_MS)
      if (folder.all.some(name => !name.includes('-')) && run > 8) break
      a.machine.kill()
      a = await start('a')
      if (run > 3) continue
      await a.put([KEYS[0] as string, `note ${run}`], `edit ${run}`)
      await a.del(KEYS.at(-1 - run * seed) as string)
    }
    const b = await start('b')
    await pass(3 * INTERVAL_MS)
    t.deepEqual(await b.all(), await a.all())
    t.ok((await b.all()).length > 20)
    t.deepEqual(b.errors, [])
    const spooled = await cluster.until(a.site.steps.read(snapshot =>
      snapshot.entries([a.scope.keys.spooled(0), a.scope.keys.spooled(1000)], 1)))
    t.deepEqual(spooled?.entries, [], 'the spool is empty')
  })
}

test('an upload whose copy is damaged begins again', { timeout }, async (t) => {
  const { cluster, folder, pass, start, cutAfter } = world(1)
  let a = await start('a')
  await a.put(KEYS, 'unsent')
  cutAfter(2, false)
  await pass(3 * INTERVAL_MS)
  a.machine.kill()
  a = await start('a')
  cutAfter(2, false)
  await pass(3 * INTERVAL_MS)
  const record = a.scope.keys.spooled(5)
  await cluster.until(a.site.perform(async draft => {
    const [piece] = await draft.snapshot.getMany([record])
    draft.store(record, piece!.map((byte, i) => i === 20 ? ~byte : byte))
    return true
  }))
  folder.before = () => {}
  await pass(30 * INTERVAL_MS)
  const b = await start('b')
  await pass(3 * INTERVAL_MS)
  t.deepEqual([await b.all(), b.errors], [KEYS.map(key => [key, 'unsent']), []])
})

test('a reset gives up the upload in the spool', { timeout }, async (t) => {
  const { cluster, folder, pass, start, cutAfter } = world(1)
  let a = await start('a')
  await a.put(KEYS, 'unsent')
  for (const isLast of [false, true]) {
    cutAfter(2, false)
    await pass(3 * INTERVAL_MS)
    if (isLast) break
    a.machine.kill()
    a = await start('a')
  }
  await cluster.until(a.site.wipe('reset'))
  folder.before = () => {}
  await a.put(['later'], 'sent')
  await pass(30 * INTERVAL_MS)
  const b = await start('b')
  await pass(3 * INTERVAL_MS)
  t.deepEqual(await b.all(), [['later', 'sent']])
})

test('an import continues with its next piece, also hours later', { timeout }, async (t) => {
  const { folder, pass, start } = world(1)
  const a = await start('a')
  await a.put(KEYS.slice(0, 8), 'first')
  await pass(3 * INTERVAL_MS)
  a.machine.kill()
  const pieces = folder.all.filter(name => name.includes('-'))
  t.equal(pieces.length, 4)
  for (const [i, next] of pieces.entries()) {
    folder.calls.length = 0
    folder.before = (call, name) => { if (call === 'read' && name === pieces[i + 1]) throw systemError('ENOTCONN') }
    const b = await start('b')
    await pass(3 * INTERVAL_MS)
    t.equal(folder.namesOf('read').find(name => name.includes('-')), next)
    b.machine.pause()
    await pass(2 * HOUR_MS)
    b.machine.resume()
    await b.put([`own ${i}`], '')
    await pass(3 * INTERVAL_MS)
    const isLast = i === pieces.length - 1
    t.equal(b.site.head?.parked?.length ?? 0, isLast ? 0 : 1, 'parked until it is whole')
    if (isLast) t.equal((await b.all()).length, 8 + 4)
    b.machine.kill()
  }
})
