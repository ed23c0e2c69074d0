/** Idempotency keys, tables, sessions and file modes through each way to restore. */
import { chmod, mkdir, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import { archive, restore, restoreRange } from '../../../../lib/add-ons/archive/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { deskOf, startNode } from '../../../support/admin.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { servedCluster } from '../../../support/served.ts'
import { defer, errorCode, tempDirectory } from '../../../support/toolkit.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone } from './one-node.ts'

const timeout = 120_000
const indexes = { byEmail: { fields: ['email'], unique: true }, byCity: ['city'] }
const usersOf = (owner: any): any => table(owner, 'users', { key: ['id'], indexes } as any)

test('a retry after a restore counts once, whoever wrote, archived or restored', { timeout }, async (t) => {
  const [source, root] = await Promise.all([servedCluster(t), tempDirectory(t)])
  const pay = async (when: string, node: any, client: any): Promise<void> => {
    for (const [who, writer] of Object.entries({ node, client })) {
      await writer.increment('balance', 1, { idempotencyKey: `payment ${who} ${when}` })
      await (writer.db ?? writer).put('order', `${who} ${when}`, { idempotencyKey: `order ${who} ${when}` })
    }
  }
  const client = source.client()
  await pay('before the snapshot', source.a.replicator, client)
  const observer = source.start('o', { role: 'observer', minConsensus: undefined }).replicator
  await observer.sync()
  const folders = [source.b.replicator, observer].map(replicator => {
    const folder = new MemoryFolder()
    return { folder, backup: archive(replicator, folder) }
  })
  await Promise.all(folders.map(({ backup }) => backup.flush()))
  await pay('after it', source.a.replicator, client)
  await client.put('order', 'shipped')
  await Promise.all([source.b.replicator.sync(), observer.sync()])
  await Promise.all(folders.map(({ backup }) => backup.flush().then(() => backup.close())))

  for (const [i, way] of ['replicator', 'database', 'observer', 'directory'].entries()) {
    const { folder } = folders[i % 2]!
    let [node, remote]: any[] = []
    if (way === 'directory') {
      const into = new ClassicLevel(join(root, 'db'))
      await restore({ folder, into })
      node = remote = Replicator(into)
      defer(t, () => into.close())
      await node.ready()
    } else {
      const target = await servedCluster(t)
      ;[node, remote] = [target.a.replicator, target.client()]
      const into = way === 'observer' ? target.start('o', { role: 'observer', minConsensus: undefined }).replicator : node
      await restore({ folder, into: way === 'database' ? into.db : into })
    }
    for (const when of ['before the snapshot', 'after it']) await pay(when, node, remote)
    t.deepEqual(await node.db.iterator().all(), [['balance', '4'], ['order', 'shipped']], way)
    t.equal(await errorCode(node.db.put('order', 'other', { idempotencyKey: 'order node after it' })), 'LEVEL_KEY_REUSED')
  }
})

test('rows and their entries expire together, however slow the restore is', { timeout }, async (t) => {
  const [source, folder] = [alone(t), new MemoryFolder()]
  const rows = Array.from({ length: 40 }, (_, id) => ({ id, email: `${id}@x`, city: 'Oslo', text: 'x'.repeat(30_000) }))
  await usersOf(source.replicator).putMany(rows, { ttlMs: 600_000 })
  await archive(source.replicator, folder).close()
  const { now } = Date
  t.teardown(() => { Date.now = now })
  for (const way of [restore, restoreRange]) {
    const { db, replicator } = alone(t)
    let writes = 0
    // The restore's clock runs ahead, and the log's does not: so each later batch must get a shorter TTL.
    db.on('write', () => { writes++ })
    Date.now = () => now() + 10_000 * writes
    await way({ folder, into: replicator })
    Date.now = now
    const [first, last] = await Promise.all([{}, { lt: '!users.table!d', reverse: true }]
      .map(async range => await replicator.timeLeft((await db.keys({ ...range, limit: 1 }).all())[0]!)))
    t.ok(first! - last! >= 15_000, `${way.name}: ${first} and ${last}`)

    const other = alone(t).replicator
    await way({ folder, into: other })
    t.equal((await usersOf(other).check({ repair: false })).missing, 0)
  }
})

test('a restored range leaves every table consistent', { timeout }, async (t) => {
  const { run, folder: root } = await deskOf(t)
  for (const seed of seedsOr(1, 12)) {
    const random = new Random(seed)
    const { db, replicator, node } = await startNode(t)
    const [users, folder] = [usersOf(replicator), join(root, `backup${seed}`)]
    const old = Array.from({ length: 8 }, (_, id) => ({ id, email: `${id}@x`, city: 'Oslo' }))
    await users.putMany(old)
    await users.ready()
    await archive(replicator, folder).close()
    const [overwrite, isCommand, isWhole] = [random.chance(0.5), seed % 2 === 0, random.chance(0.5)]
    const expected: Array<{ id: number, email: string, city: string }> = []
    let refused = 0
    for (const row of old) {
      const change = random.pick(['none', 'delete', 'move', 'replace'])
      const [moved, other] = [{ ...row, city: 'Rome' }, { ...row, id: row.id + 100 }]
      if (change === 'delete' || change === 'replace') await users.del(row.id)
      if (change === 'move' || change === 'replace') await users.put(change === 'move' ? moved : other)
      if (change === 'replace') refused++
      expected.push(change === 'replace' ? other : change === 'move' && !overwrite ? moved : row)
    }
    if (isCommand) {
      const flags = `${isWhole ? '' : ' --sublevel users'}${overwrite ? ' --overwrite' : ''}`
      const { code, stdout } = await run(`restore-range ${folder} ${node} -y --json${flags}`)
      t.deepEqual([code, JSON.parse(stdout).refused ?? 0], [Math.min(1, refused), refused], `seed ${seed}`)
    } else {
      const options = { folder, into: replicator, overwrite, ...!isWhole && { db: users.rows } }
      const [preview, restored] = [await restoreRange({ ...options, dryRun: true }), await restoreRange(options)]
      t.deepEqual([restored.refusedRows?.length ?? 0, restored], [refused, preview], `seed ${seed}`)
    }
    t.deepEqual(await users.rows.values().all(), expected.sort((a, b) => a.id - b.id))
    const { missing, stale, duplicates } = await users.check({ repair: false })
    t.deepEqual([missing, stale, duplicates, await users.count('byCity')], [0, 0, [], 8])

    await db.clear()
    await restoreRange({ folder, into: replicator, gte: '!users.table!' })
    t.deepEqual(await db.keys().all(), [], 'the indexes of a table do not come back without its rows')
    await restoreRange({ folder, into: replicator })
    t.deepEqual(await usersOf(replicator).getBy('byEmail', '3@x'), old[3], 'a table that is gone comes back whole')
  }
})

test('a client restores rows with their entries', { timeout }, async (t) => {
  const [{ a, client }, folder] = [await servedCluster(t), new MemoryFolder()]
  const [users, row] = [usersOf(a.replicator), { id: 1, email: 'a@x', city: 'Oslo' }]
  await users.put(row)
  await users.ready()
  await archive(a.replicator, folder).close()
  await users.del(1)
  const into = client()
  await restoreRange({ folder, into, db: into.sublevel('users') })
  t.deepEqual(await users.getBy('byEmail', 'a@x'), row)
})

test('a restored range undoes no logout, even if the tombstone is gone', { timeout }, async (t) => {
  const { run, folder: root } = await deskOf(t)
  for (const way of ['call', 'command']) {
    const { db, replicator, node } = await startNode(t)
    const [sessions, folder] = [new SessionStore(replicator, { name: 'logins' }), join(root, way)]
    for (const id of ['archived logout', 'later logout', 'lost']) await sessions.set(id, { cookie: {} })
    const backup = archive(replicator, folder)
    await backup.flush()
    await backup.checkpoint('then')
    await sessions.destroy('archived logout')
    await db.clear()
    await backup.close()
    await sessions.destroy('later logout')
    await (way === 'call' ? restoreRange({ folder, into: replicator, to: 'then' }) : run(`restore-range ${folder} ${node} --to then -y`))
    t.deepEqual(Object.keys(await sessions.all()), ['lost'], way)
  }
})

test('other users can read an archive only in a folder that is shared on purpose', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const umask = process.umask(0o022)
  t.teardown(() => { process.umask(umask) })
  for (const [given, folderMode, fileMode] of [[null, 0o700, 0o644], [0o755, 0o755, 0o640], [0o770, 0o770, 0o644], [0o777, 0o777, 0o644]] as const) {
    const folder = join(root, String(given))
    if (given !== null) await mkdir(folder).then(() => chmod(folder, given))
    await archive(alone(t).replicator, folder).close()
    const paths = [folder, ...(await readdir(folder)).map(name => join(folder, name))]
    const [own, ...files] = await Promise.all(paths.map(async path => (await stat(path)).mode & 0o777))
    t.deepEqual([own, [...new Set(files)]], [folderMode, [fileMode]])
  }
})
