/** The same data through every way to restore, and the first start on a directory that the command has restored. */
import { existsSync } from 'node:fs'
import { cp, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, dump, load, restore, restoreIfEmpty, restoreRange } from '../../../../lib/add-ons/archive/index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { digestOf } from '../../../../lib/core/model/idempotency.ts'
import { decideFounding } from '../../../../lib/core/views/founding.ts'
import { hiddenKey, hiddenRange } from '../../../../lib/replicator/kernel/hidden.ts'
import { kernelOf } from '../../../../lib/replicator/kernel/kernel.ts'
import { DigestBodies } from '../../../../lib/store/digest-body.ts'
import { readRestoredFile, restoredPathIn } from '../../../../lib/store/restored-file.ts'
import { RestoredSeeds } from '../../../../lib/store/restored-seeds.ts'
import { deskOf, startNode } from '../../../support/admin.ts'
import { runCommand } from '../../../support/run-command.ts'
import { defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'
import { addressOf, Switchboard } from '../../replicator/trio.ts'

const timeout = 60_000
const HOUR = 3_600_000
const KEPT = ['!s!nested=1 ttl', 'order=new', 'permanent=2', 'renewed=2 ttl', 'session=ann ttl']
const SECRET = 'a secret for the nodes of this test'
const RECORD = hiddenKey('exchange', 'record')

function start (t: test.Test, db: any = new MemoryLevel(), options = {}): any {
  const replicator = Replicator(db, options)
  defer(t, async () => {
    await replicator.close()
    await db.close()
  })
  return replicator
}

async function backUp (t: test.Test, source = start(t)): Promise<{ root: string, folder: string }> {
  const root = await tempDirectory(t)
  const folder = join(root, 'backup')
  const { db } = source
  for (const key of ['permanent', 'renewed', 'deleted']) await db.put(key, '1', { ttlMs: 9 * HOUR })
  await db.put('session', 'ann', { ttlMs: HOUR })
  const backup = archive(source, folder)
  await backup.flush()
  await db.sublevel('s').put('nested', '1', { ttlMs: HOUR })
  await db.put('renewed', '2', { ttlMs: HOUR })
  await db.put('permanent', '2')
  await db.del('deleted')
  await db.put('order', 'old', { idempotencyKey: 'once' })
  await db.put('order', 'new')
  await kernelOf(source)?.hidden.write([{ type: 'put', key: RECORD, value: Uint8Array.of(1) }])
  await backup.close()
  return { root, folder }
}

async function restoredDirectory (t: test.Test): Promise<string> {
  const { root, folder } = await backUp(t)
  t.equal((await runCommand(['restore', folder, join(root, 'db')])).code, 0)
  return join(root, 'db')
}

async function stateOf (replicator: any): Promise<string[]> {
  await replicator.ready()
  return await Promise.all((await replicator.db.iterator().all()).map(async ([key, value]: string[]) => {
    const left = await replicator.timeLeft(key)
    return `${key}=${value}${left === null ? '' : left > HOUR - timeout && left <= HOUR ? ' ttl' : ` ${left}`}`
  }))
}

async function assertComplete (t: test.Test, replicator: any, name: string): Promise<void> {
  await replicator.ready()
  await replicator.db.put('order', 'old', { idempotencyKey: 'once' })
  t.equal(await errorCode(replicator.db.put('order', 'other', { idempotencyKey: 'once' })), 'LEVEL_KEY_REUSED')
  t.deepEqual(await stateOf(replicator), KEPT, name)
  const records = []
  for await (const keys of kernelOf(replicator)!.hidden.keys(hiddenRange('exchange'))) records.push(...keys)
  t.deepEqual(records.map(key => [...key]), [[...RECORD]], 'the record of an exchange')
}

test('every way to restore keeps TTLs, or refuses to lose them', { timeout }, async (t) => {
  const [source, { run }] = await Promise.all([startNode(t, { secret: SECRET }), deskOf(t)])
  const { root, folder } = await backUp(t, source.replicator)
  const clientOf = async (replicator: any): Promise<any> => {
    const secret = 'a secret for the clients of this test'
    serve(replicator, { clients: [{ secret }] })
    const { port } = (await replicator.listen({ host: '127.0.0.1', port: 0 })).address
    const client = connect({ peers: [{ host: '127.0.0.1', port }], secret })
    defer(t, () => client.close())
    return client
  }
  const file = join(root, 'dump.ndjson')
  const ways: Record<string, (target: any) => Promise<unknown>> = {
    'restore()': ({ replicator }) => restore({ folder, into: replicator }),
    'restore() into a wrapped database': ({ db }) => restore({ folder, into: db }),
    'restoreIfEmpty()': ({ replicator }) => restoreIfEmpty({ folder, into: replicator }),
    'restoreRange()': ({ replicator }) => restoreRange({ folder, into: replicator }),
    'restore-range': ({ node }) => run(`restore-range ${folder} ${node} --yes`),
    'dump() and load()': ({ db }) => load(db, dump(source.replicator)),
    'dump() of a database': ({ db }) => load(db, dump(source.db as any)),
    'dump() and load() of clients': async ({ replicator }) =>
      await load(await clientOf(replicator), dump(await clientOf(source.replicator))),
    'dump and load': async ({ node }) => {
      await run(`dump ${source.node} ${file}`)
      return await run(`load ${node} ${file} --yes`)
    }
  }
  for (const [name, way] of Object.entries(ways)) {
    const target = await startNode(t, { secret: SECRET })
    t.equal((await way(target) as any).lostTtls, undefined)
    t.deepEqual(await stateOf(target.replicator), KEPT, name)
  }

  const permanent = start(t)
  await restore({ folder, into: permanent, ttl: false })
  t.deepEqual(await stateOf(permanent), KEPT.map(entry => entry.replace(' ttl', '')), 'unless asked to')
  const unwrapped = new ClassicLevel(join(root, 'unwrapped'))
  await restore({ folder, into: unwrapped })
  await assertComplete(t, start(t, unwrapped), 'a directory that is wrapped afterwards')

  const plain = new MemoryLevel()
  t.deepEqual([await errorCode(restore({ folder, into: plain })), await plain.keys().all()], ['LEVEL_NOT_SUPPORTED', []])
  const onProgress = ({ files, of }: any): void => { if (files === of) throw new Error('interrupted') }
  await restore({ folder, into: plain, ttl: false, onProgress }).catch(({ message }) => { t.equal(message, 'interrupted') })
  t.equal((await restore({ folder, into: plain, ttl: false })).lostTtls, 3, 'a plain database, also after an interruption')

  const directory = join(root, 'db')
  await runCommand(['restore', folder, directory])
  const db = new ClassicLevel(directory)
  t.deepEqual(await db.iterator().all(), await plain.iterator().all(), 'a plain reader sees only the data')
  await assertComplete(t, start(t, db), 'the command')
  await db.close()
  t.deepEqual((await readdir(directory)).filter(name => name.includes('restored')), [])
  const stopped = start(t)
  await load(stopped.db, (await runCommand(['dump', directory, '--ttl'])).stdout, { ttl: true })
  t.deepEqual(await stateOf(stopped), KEPT, 'dump of a stopped node')

  const lines = []
  for await (const line of dump(source.replicator, { db: source.db.sublevel('s') as any, ttl: true })) lines.push(line)
  t.match(lines.join(''), /^{"key":"nested","value":"1","ttlMs":\d+}\n$/)
  const bad = '{"key":"a","value":"1","ttlMs":0}'
  t.match(await load(stopped.db, bad, { ttl: true }).catch(String) as string, /SyntaxError: line 1 has a ttlMs/)
  t.equal(await load(stopped.db, bad, { ttl: false }), 1, 'with ttl: false, the member is ignored')
})

test('TTLs that exceed the memory of a restore are counted and saved once each', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const folder = join(root, 'backup')
  const source = start(t)
  const keys = Array.from({ length: 15_000 }, (_, i) => `session ${i}`)
  await source.db.batch(keys.map(key => ({ type: 'put', key, value: '1' })), { ttlMs: HOUR })
  const backup = archive(source, folder)
  await backup.flush()
  await source.db.batch().del(keys[0]).put(keys[1], '1').put(keys[2], '2', { ttlMs: HOUR }).write()
  await backup.close()

  t.equal((await restore({ folder, into: new MemoryLevel(), ttl: false })).lostTtls, keys.length - 2)
  await runCommand(['restore', folder, join(root, 'db')])
  const saved = []
  for await (const [, key] of readRestoredFile(restoredPathIn(join(root, 'db')))) saved.push(atob(key))
  t.ok(saved.sort().join() === keys.slice(2).sort().join(), 'the file has the keys that still have a TTL')
})

for (const [copies, witness] of [[1, 0], [3, 0], [2, 3]] as const) {
  test(`all founders get the records, with ${copies} of 3 restored${witness ? ', and a witness' : ''}`, { timeout }, async (t) => {
    const directory = await restoredDirectory(t)
    for (let port = 1; port <= copies; port++) await cp(directory, directory + port, { recursive: true })
    const board = new Switchboard()
    const nodes = [1, 2, 3].map(port => {
      const [db, address] = [new ClassicLevel(directory + port), addressOf(port)]
      const peers = [1, 2, 3].filter(other => other !== port).map(addressOf)
      const replicator = start(t, db, { ...address, peers, ...port === witness && { role: 'witness' }, transport: board.transport(port) })
      board.add({ db, replicator, address } as any)
      return replicator
    })
    for (const replicator of nodes.slice(0, witness ? 2 : 3)) await assertComplete(t, replicator, 'a founder')
  })
}

test('a first start that ends at any step loses nothing, and applies nothing twice', { timeout }, async (t) => {
  const restored = await restoredDirectory(t)
  const { seeds, discard } = RestoredSeeds.prototype
  const mend = (): void => { Object.assign(RestoredSeeds.prototype, { seeds, discard }) }
  defer(t, mend)
  for (const step of ['before the writes', 'after the writes', 'before the mark', 'before the deletion']) {
    const directory = `${restored} ${step}`
    await cp(restored, directory, { recursive: true })
    RestoredSeeds.prototype.discard = async () => {}
    RestoredSeeds.prototype.seeds = async function * (...args) {
      if (step === 'before the writes') throw new Error(step)
      for await (const write of seeds.apply(this, args)) {
        yield write
        if (write.kind === 'seed' && step === 'after the writes') throw new Error(step)
      }
      if (step === 'before the mark') throw new Error(step)
    }
    const first = start(t, new ClassicLevel(directory)).on('error', () => {})
    const isReady = await first.ready().then(() => true, () => false)
    t.equal(isReady, step === 'before the deletion')
    if (isReady) await first.db.put('session', 'ann')
    await first.db.close()
    mend()
    const second = start(t, new ClassicLevel(directory))
    if (isReady) t.deepEqual(await stateOf(second), [...KEPT.slice(0, 4), 'session=ann'], step)
    else await assertComplete(t, second, step)
  }
})

test('keys that a program changes before the first start keep that change', { timeout }, async (t) => {
  const db = new ClassicLevel(await restoredDirectory(t))
  await db.open()
  await db.batch().put('session', 'bob').del('renewed').put('order', 'newer').write()
  t.deepEqual(await stateOf(start(t, db)), ['!s!nested=1 ttl', 'order=newer', 'permanent=2', 'session=bob'])
})

test('a key whose TTL ends before the first start is gone when the node is ready', { timeout }, async (t) => {
  const { root, folder } = await backUp(t)
  const { now } = Date
  Date.now = () => now() - 2 * HOUR
  await runCommand(['restore', folder, join(root, 'db')]).finally(() => { Date.now = now })
  t.deepEqual(await stateOf(start(t, new ClassicLevel(join(root, 'db')))), ['order=new', 'permanent=2'])
})

test('a restored eventual node has its versions', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const source = start(t, new MemoryLevel(), { consistency: 'eventual' })
  const recordsOf = async (replicator: any): Promise<string[]> => {
    const records = []
    for await (const keys of kernelOf(replicator)!.hidden.keys(hiddenRange('exchange'))) records.push(...keys)
    return records.map(key => Buffer.from(key).toString('latin1')).filter(key => key.includes('monday'))
  }
  await source.db.put('monday', 'gym')
  await eventually(async () => (await recordsOf(source)).length > 0)
  const backup = archive(source, join(root, 'backup'))
  await backup.flush()
  await backup.close()
  await runCommand(['restore', join(root, 'backup'), join(root, 'db')])
  const restored = start(t, new ClassicLevel(join(root, 'db')), { consistency: 'eventual' })
  await restored.ready()
  t.deepEqual(await recordsOf(restored), await recordsOf(source))
  await restored.db.put('tuesday', 'pool')
  t.deepEqual(await restored.db.keys().all(), ['monday', 'tuesday'])
})

test('a damaged file of records fails the start, and says what to do', { timeout }, async (t) => {
  const directory = await restoredDirectory(t)
  const path = restoredPathIn(directory)
  await writeFile(path, (await readFile(path, 'utf8')).replace('once', 'ounce'))
  const replicator = start(t, new ClassicLevel(directory)).on('error', () => {})
  t.match(await replicator.ready().catch(String), /is damaged\. Restore again/)
  t.ok(existsSync(path))
})

test('the seeder is a founder with restored records, whichever founder proposes', { timeout }, async (t) => {
  const seederOf = (self: string, data: string[], restored: string): unknown => (decideFounding(self, new Map(
    ['a', 'b', 'c'].map((id, i) => [id, {
      name: id,
      witness: id === 'a',
      founders: 0,
      required: id === restored ? [id] : [],
      unresolved: 0,
      data: data[i]!,
      vowed: [],
      connected: ['a', 'b', 'c'].filter(other => other !== id),
      minConsensus: 1
    }])
  )) as any).seeder
  t.equal(seederOf('a', ['', 'x', 'x'], ''), null)
  t.equal(seederOf('a', ['', 'x', 'x'], 'c'), 'c')
  t.equal(seederOf('a', ['', '', ''], 'c'), 'c')
  t.equal(seederOf('a', ['', 'x', ''], 'c'), 'b', 'not in place of one that has the data')
})

test('a body is found for any digest', { timeout }, async (t) => {
  const bodies = new DigestBodies()
  const digests = [0, 2 ** 32 - 1, ...Array.from({ length: 2000 }, (_, i) => Math.imul(i, 0x9e3779b1) >>> 0)]
  t.deepEqual(digests.filter(digest => digestOf(bodies.bodyWith(digest)) !== digest), [])
})
