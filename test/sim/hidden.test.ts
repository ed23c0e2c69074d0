import tape from 'tape'
import { lineAt } from '../../lib/core/model/lineage.ts'
import { reachLevel } from '../../lib/node/reach-level.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { MachineOptions, SimMachine } from '../../lib/tools/sim/index.ts'
import { HIDDEN, isHidden } from '../../lib/store/keys.ts'
import type { Operation } from '../../lib/wire/operations.ts'
import { encodeOperations } from '../../lib/wire/operations.ts'
import { nodeOf } from '../support/hidden.ts'

// Level 3: when a cluster rises to it, and what its hidden key space does.

const timeout = 60_000
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const hidden = (text: string): Uint8Array => Uint8Array.of(...HIDDEN, ...bytes(text))

async function started (replicator: MachineOptions): Promise<[SimCluster, SimMachine, SimMachine, SimMachine]> {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1, ...replicator } }).start()
  await cluster.run(() => cluster.ready)
  return [cluster, ...cluster.machines as [SimMachine, SimMachine, SimMachine]]
}

async function restart (cluster: SimCluster, machine: SimMachine, level?: number): Promise<void> {
  machine.kill()
  machine.options = { ...machine.options, level }
  machine.start()
  await cluster.run(() => cluster.ready)
  await cluster.run(() => false, 3000)
}

async function all<Item> (items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

function levels ({ machines }: SimCluster): number[] {
  return machines.map(({ replicator }) => replicator.stats().level)
}

async function write (machine: SimMachine, operations: Operation[], position?: number): Promise<boolean> {
  await reachLevel(nodeOf(machine.replicator), 'Tests', 3)
  const { core, requests } = nodeOf(machine.replicator)
  const at = position ?? core?.applied ?? 0
  const line = (core && lineAt(core.lineageApplied, at)) ?? ''
  const reads = { line, position: at, keys: [], ranges: [[hidden('x'), hidden('y')] as const], favourMs: 0 }
  return await requests.transact(encodeOperations(operations), '', false, reads, machine.process.now() + 60_000)
}

function hiddenOn ({ disk }: SimMachine): string[] {
  return disk.image().store.map(([key]) => Buffer.from(key, 'latin1')).filter(isHidden).map(key => key.subarray(9, 12).toString())
}

tape('a new cluster starts at the newest level, or at what its oldest founder knows', { timeout }, async (t) => {
  t.deepEqual(levels((await started({}))[0]), [4, 4, 4])
  const mixed = new SimCluster({ seed: 1, replicators: { b: { level: 2 } } }).start()
  await mixed.run(() => mixed.ready)
  t.deepEqual(levels(mixed), [2, 2, 2])
  t.deepEqual(mixed.machines.map(({ replicator }) => replicator.stats().heldBackBy), [['b'], [], ['b']])
})

tape('a cluster rises to the newest level by itself, as far as each option allows', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started({ level: 1 })
  await restart(cluster, a)
  await restart(cluster, b, 3)
  t.deepEqual(levels(cluster), [1, 1, 1])
  await restart(cluster, c, 2)
  t.deepEqual([levels(cluster), a.replicator.stats().heldBackBy.sort()], [[2, 2, 2], ['b', 'c']])
  await restart(cluster, c)
  t.deepEqual([levels(cluster), a.replicator.stats().heldBackBy], [[3, 3, 3], ['b']])
  await restart(cluster, b)
  t.deepEqual([levels(cluster), a.replicator.stats().heldBackBy], [[4, 4, 4], []])
})

for (const name of 'abc') {
  tape(`a feature on ${name} names who holds the cluster back`, { timeout }, async (t) => {
    const [cluster] = await started({ level: 2 })
    const asking = cluster.machine(name)
    const [old, away] = cluster.machines.filter(machine => machine !== asking) as [SimMachine, SimMachine]
    const ask = (): Promise<string> => cluster.until(
      Promise.resolve(reachLevel(nodeOf(asking.replicator), 'Tests', 3)).then(() => 'reached', ({ code, message }) => `${code} ${message}`)
    )
    t.match(await ask(), new RegExp(`^LEVEL_UPGRADE_NEEDED Tests need level 3, .* level 2: upgrade ${name}$`))
    for (const machine of [asking, away]) await restart(cluster, machine)
    t.match(await ask(), new RegExp(`^LEVEL_UPGRADE_NEEDED .*: upgrade ${old.name}$`))
    away.kill()
    await cluster.run(() => false, 10_000)
    old.kill()
    old.options = { ...old.options, level: undefined }
    old.start()
    await cluster.run(() => false, 10_000)
    t.match(await ask(), new RegExp(`^LEVEL_UPGRADE_NEEDED .* connected, also ${away.name}$`))
    await restart(cluster, away)
    t.deepEqual([await ask(), levels(cluster)], ['reached', [4, 4, 4]])
  })
}

tape('hidden keys are replicated, recovered, copied, expired and purged, and no public read sees them', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started({ logBytesMax: 64 * 1024 })
  const value = bytes('1')
  await cluster.until(write(a, [{ type: 'put', key: hidden('xgo'), value }]))
  const before = a.replicator.stats().applied
  const { data } = await cluster.until(c.replicator.digest())
  c.kill()
  await cluster.run(() => false, 10_000)
  await cluster.until(write(b, [
    { type: 'del', key: hidden('xgo') },
    { type: 'put', key: hidden('xa'), value: new Uint8Array(2 ** 21) },
    { type: 'put', key: hidden('xb'), value, lasts: 200_000 },
    { type: 'put', key: bytes('user'), value, lasts: 500_000 }
  ]))
  t.equal(await cluster.until(write(a, [{ type: 'del', key: hidden('xa') }], before).catch(({ code }) => code)), 'LEVEL_CONFLICT')

  t.deepEqual(await cluster.until(a.db.keys().all()), ['user'])
  t.deepEqual(await cluster.until(a.db.keys({ reverse: true }).all()), ['user'])
  t.equal(await cluster.until(a.db.get(hidden('xb'), { keyEncoding: 'view' })), undefined)
  const pieces = await cluster.until(all(a.replicator.changes({ live: false })))
  t.deepEqual(pieces.flatMap(({ entries = [] }) => entries.map(([key]) => key)), ['user'])
  await cluster.until(write(b, [{ type: 'put', key: hidden('xc'), value }]))
  const later = await cluster.until(all(a.replicator.changes({ since: pieces.at(-1)?.position, live: false })))
  t.deepEqual(later.flatMap(({ changes }) => changes), [])
  for (let i = 0; i < 20; i++) await cluster.until(a.db.put('filler', 'x'.repeat(20_000)))
  await cluster.until(a.db.clear())
  await cluster.run(() => false, 60_000)

  let isCopied = false
  c.start()
  c.replicator.on('sync', ({ phase }) => { isCopied ||= phase === 'copy' })
  await cluster.run(() => cluster.ready)
  t.ok(isCopied)
  await restart(cluster, a)
  t.deepEqual([a, b, c].map(hiddenOn), Array(3).fill(['xa', 'xb', 'xc']))
  const digests = await cluster.until(Promise.all([a, b, c].map(({ replicator }) => replicator.digest())))
  t.equal(new Set([data, ...digests.map(({ data }) => data)]).size, 2, 'equal, and not as with other hidden keys')
  t.equal(digests[0]?.entries, 0)
  await cluster.run(() => false, 200_000)
  t.deepEqual([a, b, c].map(hiddenOn), Array(3).fill(['xa', 'xc']))
  await cluster.until(c.replicator.release({ purge: true }))
  t.deepEqual(hiddenOn(c), [])
})

tape('a write with hidden keys may have 28 MiB, and a key of more than 1 MiB', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started({ writeBytesMax: 1024, failureTimeoutMs: 60_000 })
  const key = Buffer.concat([hidden('xk'), Buffer.alloc(2 ** 20 + 189, 'k')])
  const other = [a, b, c].find(({ name }) => name !== a.replicator.stats().coordinator?.name) as SimMachine
  await cluster.until(write(other, [{ type: 'put', key, value: new Uint8Array(28 * 2 ** 20 - key.length - 16) }]))
  await restart(cluster, other)
  const d = cluster.addMachine('d', ['a'], { role: 'observer' })
  d.start()
  await cluster.run(() => cluster.ready)
  t.deepEqual([a, b, c, d].map(hiddenOn), Array(4).fill(['xkk']))
})
