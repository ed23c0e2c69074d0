/** Disks that are full, read-only or damaged: the node says so and stops, the others go on, and it comes back with its data. After a full disk it does so by itself. */
import { existsSync } from 'node:fs'
import { open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { nodeFiles } from '../../lib/store/system-files.ts'
import { logStart, viewKey } from '../../lib/store/layout.ts'
import { FIRST_BLOCK } from '../../lib/store/segment.ts'
import { Random } from '../support/check/random.ts'
import { audit } from '../support/cluster/audit.ts'
import { spoil } from '../support/cluster/bad-sector.ts'
import type { Bulk } from '../support/cluster/bulk.ts'
import { codeOf, join as joinCluster } from '../support/cluster/changes.ts'
import { createCluster } from '../support/cluster/cluster.ts'
import type { Cluster } from '../support/cluster/cluster.ts'
import { RemoteError } from '../support/cluster/cluster-node.ts'
import type { ClusterNode } from '../support/cluster/cluster-node.ts'
import { Load } from '../support/cluster/load.ts'
import { SmallDisk } from '../support/cluster/small-disk.ts'
import { rootTest } from '../support/conditional-test.ts'
import { oneSeed } from '../support/seeds.ts'

const timeout = 300_000
const random = new Random(oneSeed())
const replicator = { minConsensus: 1, failureTimeoutMs: 1000, writeTimeoutMs: 20_000, readTimeoutMs: 5000, logBytesMax: 8 * 2 ** 20 }
const keys = ['k0', 'k1', 'k2', 'k3']
const MEGABYTE = 2 ** 20

/** Starts all nodes. The databases of these are on the disk. */
async function startOn (cluster: Cluster, disk: SmallDisk | null, nodes: readonly ClusterNode[]): Promise<Load> {
  for (const node of nodes) if (disk !== null) node.config.location = join(disk.path, node.name)
  await Promise.all(cluster.nodes.map((node) => node.start()))
  await cluster.ready()
  const load = new Load(cluster.nodes, { random, clientsPerNode: 2, keys, isPaced: true })
  load.start()
  await load.operations(100)
  return load
}

/** Why a call rejects. */
async function failureOf (call: Promise<unknown>): Promise<RemoteError> {
  return await call.then(() => { throw new Error('it did not reject') }, (error: unknown) => {
    if (error instanceof RemoteError) return error
    throw error
  })
}

/** Resolves when the node says that it waits for room. */
async function whenFull (node: ClusterNode): Promise<void> {
  await node.whenStats(({ waitingFor }) => /the disk is full/i.test(waitingFor))
}

async function sparesOf (node: ClusterNode): Promise<string[]> {
  return (await readdir(join(node.config.location, 'quorum-level'))).filter((name) => name.endsWith('.spare'))
}

/** A node that has stopped says why, to whoever asks. */
async function assertTells (t: Test, node: ClusterNode, reason: RegExp, where: string): Promise<void> {
  const { code, message } = await failureOf(node.call('ready'))
  t.comment(message)
  t.equal(code, 'LEVEL_STORE_FAILED', 'ready() rejects')
  t.match(message, reason, 'it says why')
  t.ok(message.includes(where), 'it says where')
  t.match(message, /close the database and open it again, or restart the process/, 'it says what to do')
  const { status, failure } = await node.call('stats')
  t.equal(status, 'failed')
  t.ok(message.endsWith(failure?.message ?? '?'), 'so do the statistics')
}

for (const log of ['files', 'store'] as const) {
  rootTest(`disks: one is full, with the log in ${log === 'files' ? 'files' : 'the database'}`, { timeout }, async function (t) {
    t.comment(`SEEDS=${random.seed}`)
    const cluster = await createCluster(t, { replicator: { ...replicator, writeTimeoutMs: 3000, log } })
    const [a, b, c] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode]
    const disk = await SmallDisk.create(t, 48)
    const load = await startOn(cluster, disk, [a])
    await load.retire(a)
    const { id } = await a.call('stats')

    // Something else takes most of it, and the writes of the others the rest.
    await disk.fill(3 * MEGABYTE)
    const bulks: Bulk[] = []
    const writeUntilFull = async (): Promise<void> => {
      while (!/the disk is full/i.test((await a.call('stats')).waitingFor)) {
        bulks.push({ first: bulks.length * 500, count: 500, bytes: 1000 })
        await b.call('fill', bulks.at(-1)!)
      }
    }
    await writeUntilFull()
    t.pass(`the others write on: ${bulks.length * 500} entries in bulk`)
    // What the node gives back is taken, too.
    do {
      await disk.fill(0)
      await writeUntilFull()
    } while ((await a.call('stats')).status !== 'failed')
    await disk.fill(0)
    await assertTells(t, a, /no space left on device.*The disk is full: free some space.*restarts by itself/i, a.config.location)
    t.deepEqual(await sparesOf(a), [], 'it has given back its spare files')
    const refused = await failureOf(a.call('put', 'x', '1'))
    t.deepEqual([refused.code, refused.outcome], ['LEVEL_STORE_FAILED', 'aborted'], 'a write on it is refused')
    await b.whenStats(({ live }) => live.length === 2 && !live.includes(id))
    await load.operations(50)

    // As long as the disk is full, neither a program that reopens the database nor a new process helps, or harms.
    await a.call('reopen')
    await assertTells(t, a, /no space left on device/i, a.config.location)
    await a.kill()
    await a.start()
    await whenFull(a)
    await load.perform(c, 'cx', { kind: 'put', key: 'x', value: '2' })

    await disk.relieve()
    await cluster.whenLive(['a'], b)
    t.equal(await load.perform(a, 'ax', { kind: 'get', key: 'x' }), '2', 'it is back by itself, with what it has missed')
    t.equal((await a.call('stats')).id, id)
    load.add(a)
    await load.operations(100)
    await load.stop()
    await audit(t, cluster, load, { bulks })
  })

  rootTest(`disks: all are full at once, with the log in ${log === 'files' ? 'files' : 'the database'}`, { timeout }, async function (t) {
    t.comment(`SEEDS=${random.seed}`)
    const cluster = await createCluster(t, { replicator: { ...replicator, writeTimeoutMs: 5000, scrubIntervalMs: 1000, log } })
    const disk = await SmallDisk.create(t, 96)
    const load = await startOn(cluster, disk, cluster.nodes)

    // At rest, only scrubs have something to store, and they do without.
    await Promise.all(cluster.nodes.map((node) => load.retire(node)))
    await Promise.all(cluster.nodes.map((node) => node.whenStats(({ applied, end, scrub }) => applied === end && scrub.checkedAt !== null)))
    await sleep(500)
    await disk.fill(0)
    const filledAt = Date.now()
    for (const node of cluster.nodes) {
      await node.whenStats(({ status, scrub }) => status !== 'ready' || (scrub.checkedAt ?? 0) > filledAt + 1000)
      t.equal((await node.call('stats')).status, 'ready', `${node.name} goes on at rest`)
    }
    await disk.relieve()
    for (const node of cluster.nodes) load.add(node)

    const filling = codeOf(cluster.nodes[0]!.call('fill', { first: 0, count: 1e6, bytes: 1000 }))
    await load.operations(50)
    await disk.fill(0)
    // A node finds the disk full when it writes, so each has clients until it does; then these would not stop trying.
    await Promise.all(cluster.nodes.map(async (node) => {
      await node.whenStats(({ status }) => status !== 'ready')
      await load.retire(node)
    }))
    t.match(String(await filling), /^LEVEL_(STORE_FAILED|TIMEOUT)$/, 'writes that cannot be stored reject')
    t.ok(load.failures.length > 0, `so do ${load.failures.length} operations`)
    t.deepEqual(load.failures.filter((failure) => !/LEVEL_(STORE_FAILED|TIMEOUT|IN_DOUBT)/.test(failure)).slice(0, 3), [], 'for a reason')

    await disk.relieve()
    await Promise.all(cluster.nodes.map((node) => node.whenStats(({ status }) => status === 'ready')))
    await cluster.ready()
    for (const node of cluster.nodes) load.add(node)
    await load.operations(100)
    await load.stop()
    await audit(t, cluster, load)
  })
}

for (const log of ['files', 'store'] as const) {
  rootTest(`disks: one becomes read-only, with the log in ${log === 'files' ? 'files' : 'the database'}`, { timeout }, async function (t) {
    t.comment(`SEEDS=${random.seed}`)
    const cluster = await createCluster(t, { replicator: { ...replicator, log } })
    const [a, b] = cluster.nodes as [ClusterNode, ClusterNode]
    const disk = await SmallDisk.create(t, 128)
    const load = await startOn(cluster, disk, [a])
    await load.retire(a)

    await disk.freeze()
    const bulks: Bulk[] = []
    for (let first = 0; (await a.call('stats')).status !== 'failed'; first += 500) {
      bulks.push({ first, count: 500, bytes: 1000 })
      await b.call('fill', bulks.at(-1)!)
    }
    t.pass(`the others write on: ${bulks.length * 500} entries in bulk`)
    await assertTells(t, a, /read-only file system.*The file system is read-only: an administrator, or the system after a disk error/i, a.config.location)
    const refused = await failureOf(a.call('put', 'x', '1'))
    t.deepEqual([refused.code, refused.outcome], ['LEVEL_STORE_FAILED', 'aborted'], 'a write on it is refused')
    const { id } = await a.call('stats')
    await b.whenStats(({ live }) => live.length === 2 && !live.includes(id))
    await load.operations(50)
    await a.call('reopen').catch(() => {})
    await assertTells(t, a, /could not be opened: .*read-only file system/i, a.config.location)

    await disk.thaw()
    await a.call('reopen')
    await cluster.whenLive(['a'], b)
    load.add(a)
    await load.operations(100)
    await load.stop()
    await audit(t, cluster, load, { bulks })
  })
}

rootTest('disks: one that is mounted read-only', { timeout }, async function (t) {
  t.comment(`SEEDS=${random.seed}`)
  const cluster = await createCluster(t, { replicator })
  const [a, b] = cluster.nodes as [ClusterNode, ClusterNode]
  const disk = await SmallDisk.create(t, 64)
  const load = await startOn(cluster, disk, [a])
  await load.retire(a)
  await a.close()
  await disk.remount('ro')
  await a.start()
  await assertTells(t, a, /could not be opened: .*read-only file system/i, a.config.location)
  await load.operations(50)
  await a.call('reopen').catch(() => {})
  await assertTells(t, a, /could not be opened: .*read-only file system/i, a.config.location)

  await disk.remount('rw')
  await a.call('reopen')
  await cluster.whenLive(['a'], b)
  load.add(a)
  await load.operations(50)
  await load.stop()
  await audit(t, cluster, load)
})

/** Damages what a node has on its disk while it is down. What it says then has to match. */
const damages: Array<{ what: string, log: 'files' | 'store', damage: (location: string) => Promise<void>, message: RegExp }> = [
  { what: 'a file of the log', log: 'files', damage: damageFile, message: /The log is damaged at position \d+: [0-9a-f]{16}\.log is damaged/ },
  { what: 'a record of the log', log: 'store', damage: async (location) => { await damageRecord(location, 'log') }, message: /The log is damaged at position \d+: / },
  { what: 'a record of the state', log: 'files', damage: async (location) => { await damageRecord(location, 'view') }, message: /The state of the replicator is damaged, in its record 'view': / }
]

for (const { what, log, damage, message } of damages) {
  test(`disks: ${what} is damaged`, { timeout }, async function (t) {
    t.comment(`SEEDS=${random.seed}`)
    const cluster = await createCluster(t, { replicator: { ...replicator, log } })
    const load = await startOn(cluster, null, [])
    const [a] = cluster.nodes as [ClusterNode]
    await load.retire(a)
    await a.kill()
    await damage(a.config.location)
    await a.start()
    const failure = await failureOf(a.call('ready'))
    t.comment(failure.message)
    t.equal(failure.code, 'LEVEL_LOG_CORRUPT', 'it does not start')
    t.match(failure.message, message, 'it says what is damaged')
    t.match(failure.message, /Nothing was changed. Delete the database of this node, and start it with its own name or id as the option 'replaces'/, 'and what to do')
    t.equal((await a.call('stats')).status, 'failed')
    await load.operations(50)

    await cluster.forget(a)
    await rm(a.config.location, { recursive: true })
    await joinCluster(cluster, load, 'a', { ...replicator, log, replaces: 'a' })
    await load.operations(50)
    await load.stop()
    await audit(t, cluster, load)
  })
}

/** Turns a bit in the first block of the newest segment. */
async function damageFile (location: string): Promise<void> {
  const directory = join(location, 'quorum-level')
  const name = (await readdir(directory)).filter((name) => name.endsWith('.log')).sort().at(-1) as string
  const file = await open(join(directory, name), 'r+')
  const byte = new Uint8Array(1)
  await file.read(byte, 0, 1, FIRST_BLOCK + 80)
  await file.write(Uint8Array.of((byte[0] as number) ^ 1), 0, 1, FIRST_BLOCK + 80)
  await file.close()
}

/** Turns a bit at the end of the first record of the log, or of that of the view. */
async function damageRecord (location: string, which: 'log' | 'view'): Promise<void> {
  const db = new ClassicLevel<Uint8Array, Uint8Array>(location, { keyEncoding: 'view', valueEncoding: 'view' })
  const [[key, value] = []] = await db.iterator({ gte: which === 'log' ? logStart : viewKey, limit: 1 }).all()
  const damaged = value!.slice()
  damaged[damaged.length - 1]! ^= 1
  await db.put(key!, damaged)
  await db.close()
}

// Where files can be disks.
if (existsSync('/dev/loop-control')) {
  rootTest('disks: one cannot read a table of LevelDB, which fails the node and not its process; the manual has a way out', { timeout: 2 * timeout }, async function (t) {
    t.comment(`SEEDS=${random.seed}`)
    const cluster = await createCluster(t, { replicator })
    const load = await startOn(cluster, null, [])
    const [a, b] = cluster.nodes as [ClusterNode, ClusterNode]
    const bulk = { first: 0, count: 6000, bytes: 1000 }
    await b.call('fill', bulk)
    await load.retire(a)
    await a.close()
    const { location } = a.config
    const tables = (await readdir(location)).filter((name) => name.endsWith('.ldb')).sort()
    await spoil(t, join(location, tables[0]!))

    for (const start of ['first', 'second']) {
      const failure = await failureOf(a.start().then(() => a.call('ready')))
      t.equal(failure.code, 'LEVEL_STORE_FAILED', `the ${start} start fails`)
      t.match(failure.message, new RegExp(`EIO.*${tables[0]}.*The disk is failing`), 'and names the table')
      await a.kill()
    }
    await load.operations(50)

    await cluster.forget(a)
    await rm(location, { recursive: true })
    await joinCluster(cluster, load, 'a', { ...replicator, replaces: 'a' })
    await load.operations(50)
    await load.stop()
    await audit(t, cluster, load, { bulks: [bulk] })
  })
}

rootTest('disks: a file for which there is no room is not left there', { timeout }, async function (t) {
  const disk = await SmallDisk.create(t, 1)
  const directory = join(disk.path, 'log')
  const files = await nodeFiles(directory)
  await files.create('small', 1000)
  const error = await files.create('large', 2 * MEGABYTE).then(() => null, (error: NodeJS.ErrnoException) => error)
  t.equal(error?.code, 'ENOSPC')
  t.equal(error?.path, join(directory, 'large'))
  t.equal(error?.message, `ENOSPC: no space left on device, write '${join(directory, 'large')}'`)
  t.notOk(existsSync(join(directory, 'large')))
  t.deepEqual(await files.list(), ['small'])
})
