/** A clone of a running member, in a cluster with nodes of a release. */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import type { Package } from '../support/packages.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import { releases } from '../support/releases.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'
import type { Member } from '../unit/replicator/trio.ts'
import { addressOf, Switchboard } from '../unit/replicator/trio.ts'

const timeout = 120_000

/** Starts members 1 to 3 with these versions, then a clone of 3 with its version. */
async function run (t: Test, versions: readonly [Package, Package, Package]): Promise<void> {
  const [directory, board] = [await tempDirectory(t), new Switchboard()]
  const start = (port: number, { Replicator }: Package): Member => {
    const db = new ClassicLevel(join(directory, String(port)))
    const address = addressOf(port)
    const peers = [1, 2, 3].filter(other => other !== port).map(addressOf)
    const replicator = Replicator(db, { ...address, peers, minConsensus: 1, transport: board.transport(port) })
    replicator.on('error', () => { /* Refusals are expected, and the status shows a failure. */ })
    defer(t, () => db.close())
    const member = { db, replicator, address } as unknown as Member
    board.add(member)
    return member
  }
  const members = versions.map((version, i) => start(i + 1, version))
  const [a, , original] = members as [Member, Member, Member]
  await eventually(() => members.every(({ replicator }) => replicator.stats().live.length === 3))
  await original.db.put('before', '1')
  cpSync(join(directory, '3'), join(directory, '4'), { recursive: true })
  await original.db.put('after', '2')

  const clone = start(4, versions[2])
  await eventually(() => clone.replicator.status === 'failed')
  t.equal(clone.replicator.stats().failure?.code, 'LEVEL_STALE_IDENTITY')
  await eventually(async () => await a.db.put('later', '3').then(() => true, () => false))
  t.equal(await a.db.get('after'), '2')
  t.notEqual(original.replicator.status, 'failed')
}

for (const { name } of releases) {
  test(`a member of ${name} keeps its place against its clone`, { timeout }, async t => {
    await run(t, [currentPackage, currentPackage, await releasedPackage(name)])
  })
}

test('a member goes on although one of 0.4.0 has accepted its clone', { timeout }, async t => {
  await run(t, [currentPackage, await releasedPackage('0.4.0'), currentPackage])
})

test('a member that has moved finds members of 0.1.0 and 0.4.0 at its stored addresses', { timeout }, async t => {
  const [directory, board] = [await tempDirectory(t), new Switchboard()]
  const start = (port: number, folder: string, peers: number[], { Replicator }: Package): Member => {
    const [db, address] = [new ClassicLevel(join(directory, folder)), addressOf(port)]
    const options = { ...address, peers: peers.map(addressOf), minConsensus: 1, transport: board.transport(port) }
    const replicator = Replicator(db, options).on('error', () => { /* Nobody is at the new addresses. */ })
    defer(t, () => db.close())
    const member = { db, replicator, address } as unknown as Member
    board.add(member)
    return member
  }
  const a = start(1, 'a', [2, 3], await releasedPackage('0.1.0'))
  start(2, 'b', [1, 3], await releasedPackage('0.4.0'))
  const c = start(3, 'c', [1, 2], currentPackage)
  await c.db.put('before', '1')
  await c.db.close()
  const moved = start(6, 'c', [4, 5], currentPackage)
  await moved.replicator.ready()
  await moved.db.put('after', '2')
  t.deepEqual([await moved.db.get('before'), await a.db.get('after')], ['1', '2'])
})
