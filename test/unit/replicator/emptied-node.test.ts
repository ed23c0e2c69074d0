/** A member restarts at its address with an empty database. */
import type { Test } from 'tape'
import test from 'tape'
import type { ReplicatorOptions } from '../../../index.ts'
import { cluster, eventually } from '../../support/toolkit.ts'

const timeout = 120_000

/** Three members, of which `c` has stopped. `warnings` has those of all nodes about a reused address. */
async function withStoppedMember (t: Test, options: ReplicatorOptions) {
  const warnings: string[] = []
  const warn = (text: string): void => { if (text.includes('address of an absent')) warnings.push(text) }
  const nodes = await cluster(t, { ...options, logger: { debug () {}, info () {}, warn, error () {} } })
  const { a, b, c } = nodes
  const survivorsSee = (members: number, live: number) => eventually(() => [a, b].every(({ replicator }) => {
    const stats = replicator.stats()
    return stats.status === 'ready' && stats.members.length === members && stats.live.length === live
  }))
  await survivorsSee(3, 3)
  const oldId = c.replicator.stats().id
  await c.db.close()
  return { ...nodes, warnings, oldId, survivorsSee }
}

const unnamed = { name: undefined, minConsensus: 1 }

for (const [kind, address] of [['given', {}], ['learned', { host: undefined, port: undefined }]] as const) {
  test(`an unnamed node with a ${kind} address joins, and each other member warns once`, { timeout }, async t => {
    const { a, b, start, warnings, oldId, survivorsSee } = await withStoppedMember(t, { ...unnamed, ...address })
    const emptied = start('c')
    await emptied.replicator.ready()
    await survivorsSee(4, 3)
    await eventually(() => warnings.length >= 2)
    await emptied.db.close()
    await emptied.db.open()
    await emptied.replicator.ready()
    t.deepEqual(warnings.map(text => /removePeer\('(\w+)'\)/.exec(text)?.[1]), [oldId, oldId])

    await a.replicator.removePeer(oldId)
    await survivorsSee(3, 3)
    await b.db.close()
    await a.db.put('key', 'value')
    t.equal(await emptied.db.get('key'), 'value', 'after the advised removal, the cluster survives a failure')
  })
}

test('a named node is refused, and the advised replacement causes no warning', { timeout }, async t => {
  const { start, warnings, survivorsSee } = await withStoppedMember(t, { minConsensus: 1 })
  const emptied = start('c')
  t.match(await emptied.replicator.ready().then(() => 'ready', String), /'replaces'.*another name/)
  await emptied.db.close()
  await start('c', { replaces: 'c' }).replicator.ready()
  await survivorsSee(3, 3)
  t.deepEqual(warnings, [])
})

test('a join elsewhere, a restart, and a join after a removal cause no warning', { timeout }, async t => {
  const { a, c, start, warnings, oldId, survivorsSee } = await withStoppedMember(t, unnamed)
  await start('d').replicator.ready()
  await survivorsSee(4, 3)
  await c.db.open()
  await survivorsSee(4, 4)
  await c.db.close()
  await a.replicator.removePeer(oldId)
  await start('c').replicator.ready()
  await survivorsSee(4, 4)
  t.deepEqual(warnings, [])
})

test('autopilot needs no warning', { timeout }, async t => {
  const { a, start, warnings } = await withStoppedMember(t, { autopilot: { members: 3 } })
  const { replicator } = start('c', { name: 'other' })
  await replicator.ready()
  await eventually(() => a.replicator.stats().live.includes(replicator.stats().id))
  t.deepEqual(warnings, [])
})
