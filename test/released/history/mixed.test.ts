/**
 * What is built on a node, in a cluster of a release and this version; each side uses its own entry points. Needs the git history.
 * Upgrades under load, with processes and kills, are in `test/cluster/upgrade.test.ts`.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../index.ts'
import { version } from '../../../lib/base/version.ts'
import { serve } from '../../support/serve-http.ts'
import type { Package } from '../../support/packages.ts'
import { currentPackage, releasedPackage } from '../../support/packages.ts'
import { readFeed, whenGone } from '../../support/released-fixtures.ts'
import type { Release } from '../../support/releases.ts'
import { mixedReleases } from '../../support/left-out.ts'
import { runCommand } from '../../support/run-command.ts'
import type { SceneNode } from '../../support/scene.ts'
import { casts, Scene } from '../../support/scene.ts'

const timeout = 120_000

interface Side {
  readonly name: string
  readonly node: SceneNode
  readonly lib: Package
}

/** The node a runs the release; b and c run this version. Gives a and b. */
async function start (t: Test, release: Release): Promise<{ scene: Scene, old: Side, current: Side }> {
  const released = await releasedPackage(release.name)
  const scene = new Scene(Replicator, casts.expiring, mkdtempSync(join(tmpdir(), 'quorum-level-')))
  t.teardown(async () => {
    await scene.closeAll()
    rmSync(scene.directory, { recursive: true })
  })
  const side = (name: string, lib: Package): Side => ({ name, lib, node: scene.start(name, {}, lib.Replicator) })
  const [old, current] = [side('a', released), side('b', currentPackage)]
  await Promise.all([old.node.ready(), current.node.ready(), scene.startAll(['c'])])
  return { scene, old, current }
}

for (const release of mixedReleases) {
  test(`beside ${release.name}: transactions, TTL keys, feeds and locks work across versions`, { timeout }, async (t) => {
    const { scene, old, current } = await start(t, release)
    const count = async ({ node }: Side): Promise<void> => {
      for (let i = 0; i < 10; i++) await node.transaction(async (tx) => { tx.put('count', String(Number(await tx.get('count') ?? 0) + 1)) })
    }
    await Promise.all([count(old), count(current)])
    t.equal(await old.node.db.get('count'), '20', 'no update is lost')

    // Whichever version coordinates: with probes, and with chains of keyed transactions.
    const crowd = [old, current].flatMap(({ name, node }) => Array.from({ length: 12 }, (_, i) => node.transaction(async (tx) => {
      const count = Number(await tx.get('count'))
      if (i % 4 === 0) await sleep(10)
      tx.put('count', String(count + 1))
    }, { timeoutMs: timeout, ...i % 2 === 0 ? { idempotencyKey: `${name} ${i}` } : {} })))
    await Promise.all(crowd)
    t.equal(await old.node.db.get('count'), '44', `none under contention, coordinated by ${old.node.stats().coordinator?.name}`)

    for (const [one, other] of [[old, current], [current, old]] as const) {
      t.comment(`from ${one.name} to ${other.name}`)
      const since = (await readFeed(one.node, {})).at(-1)?.position
      await one.node.put('short', 'lived', { ttlMs: 50 })
      await whenGone(other.node, ['short'])
      t.deepEqual((await readFeed(other.node, {}, since)).map(({ changes }) => changes), [
        [{ type: 'put', key: 'short', value: 'lived', ttlMs: 50 }], [{ type: 'del', key: 'short' }]
      ], 'a feed resumes on the other version, and sees a key expire')

      const held = await one.lib.acquire(one.node, 'job')
      t.equal(await other.lib.tryAcquire(other.node, 'job'), null, 'a lock excludes the other version')
      const waiting = other.lib.acquire(other.node, 'job')
      await held.release()
      const next = await waiting
      t.ok(next.token > held.token, 'and passes on to it')
      await next.release()
    }

    const held = await old.lib.acquire(old.node, 'job')
    const waiting = current.lib.acquire(current.node, 'job')
    await scene.close(old.name)
    t.ok((await waiting).token > held.token, 'a lock passes on when its node is closed for the upgrade')
  })

  test(`beside ${release.name}: an operator sees the version of each node`, { timeout }, async (t) => {
    const { old, current } = await start(t, release)
    const monitorOf = async ({ node, lib }: Side, others: string[]): Promise<string> => {
      const { url, close } = await serve(lib.monitor(node, { others }))
      t.teardown(close)
      return url
    }
    for (const [asked, other] of [[old, current], [current, old]] as const) {
      const { stdout } = await runCommand(['status', await monitorOf(asked, [await monitorOf(other, [])])])
      const rows = stdout.matchAll(/^([abc]) {2}.*?(?: (\d+\.\d+\.\d+(?:-[a-z]+\.\d+)?) .*)?$/gm)
      const versions = [...rows].map(([, name, shown = '-']) => [name, shown])
      t.deepEqual(versions, [['a', release.version], ['b', version], ['c', '-']], `status, from the monitor of ${asked.name}`)
    }
  })
}
