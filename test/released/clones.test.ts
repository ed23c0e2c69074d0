/** A clone of a running member, in a cluster with nodes of a release. */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import type { Package } from '../support/packages.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import { mixedReleases } from '../support/left-out.ts'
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
    // The streams of the switchboard show no address.
    const replicator = Replicator(db, { ...address, trustNetwork: true, peers, minConsensus: 1, transport: board.transport(port) })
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

for (const { name } of mixedReleases) {
  test(`a member of ${name} keeps its place against its clone`, { timeout }, async t => {
    await run(t, [currentPackage, currentPackage, await releasedPackage(name)])
  })
}
