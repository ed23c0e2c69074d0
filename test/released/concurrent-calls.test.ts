/** The two faults of concurrent calls in 1.0.0: the comparison detects them, and the changelog's steps repair the rows. */
import test from 'tape'
import { importReleased } from '../support/released.ts'
import { releaseNamed } from '../support/releases.ts'
import { errorCode, manual } from '../support/toolkit.ts'
import { Comparison } from '../unit/concurrent/compare.ts'
import type { Code } from '../unit/concurrent/scene.ts'
import { codeFiles, Scene } from '../unit/concurrent/scene.ts'
import { conditionsBesideTtls, keptBesideRenewedTtls } from '../unit/concurrent/waves.ts'
import { Deployment } from './compare/deployment.ts'
import { loadVersion, TREE } from './compare/versions.ts'

const timeout = 300_000

test('the comparison with calls in turn detects both faults of 1.0.0', { timeout }, async t => {
  await Scene.run(await importReleased<Code>(releaseNamed('1.0.0'), codeFiles), 1, async scene => {
    const comparison = new Comparison(scene)
    const overwritten = (await comparison.differencesOf(conditionsBesideTtls)).join('\n')
    t.match(overwritten, /rows.update .* concurrently .*ifAbsent gives \{\}.* in turn .*LEVEL_CONDITION_FAILED/, 'ifAbsent overwrites')
    const permanent = (await comparison.differencesOf(keptBesideRenewedTtls)).join('\n')
    t.match(permanent, /keepTtl .* concurrently .*for ever\], in turn .*for 2 h/, 'keepTtl drops a TTL')
    t.match(permanent, /rows.update .* concurrently .*for ever\], in turn .*for 3 h/, 'update() drops a TTL')
  })
})

test('the steps of the changelog repair the rows whose TTL 1.0.0 has dropped', { timeout }, async t => {
  const [old, current] = [await loadVersion('1.0.0'), await loadVersion(TREE)]
  const site = new Deployment({ nodes: ['a'], queue: { leaseMs: 30_000 } }, 1)
  const [PERMANENT, SUCCESSOR, ttlMs] = [1000, 1001, 30_000]
  const ids = async (): Promise<number[]> => (await site.places.node.rows.rows.values().all()).map(({ id }: any) => id)
  const guest = (id: number, mailId = id): object => ({ id, owner: 'guest', email: `${mailId}@x` })

  /** Updates 10 new rows from several clients. Returns the ids of those that have lost their TTL. */
  async function contend (first: number): Promise<number[]> {
    const clients = Array.from({ length: 8 }, () => site.connect())
    const { rows, db } = site.places.client
    const damaged = []
    for (let id = first; id < first + 10; id++) {
      await rows.insert(guest(id), { ttlMs })
      await Promise.all(clients.map(({ rows }, i) => rows.update(id, (row: any) => { row.rank++ }, i % 4 === 0 ? { ttlMs } : {})))
      if (await db.timeLeft(rows.keyOf(id), { db: rows.rows }) === null) damaged.push(id)
    }
    return damaged
  }

  async function story (): Promise<void> {
    await site.deploy(old)
    await site.places.client.rows.insert({ id: PERMANENT, owner: 'staff' })
    const outlived = await contend(0)
    await site.sleep(ttlMs + 2000)
    t.deepEqual(await ids(), [...outlived, PERMANENT], 'rows have outlived their entries')
    await site.places.client.rows.insert(guest(SUCCESSOR, outlived[0]), { ttlMs })
    const recent = await contend(100)
    t.ok(outlived.length > 1 && recent.length > 0, `1.0.0 has damaged ${outlived.length} old and ${recent.length} recent rows`)

    await site.deploy(current)
    const { db, rows } = site.places.client
    const [before, report] = [await ids(), await rows.check({ repair: false })]
    t.deepEqual([report.missing > 0, report.duplicates.length], [true, 1], 'check() shows the damage')
    await manual('CHANGELOG.md').run('repair TTLs', { db, invites: rows, ttlMs, shouldExpire: (row: any) => row.owner === 'guest' })
    t.deepEqual(await ids(), before.filter(id => !outlived.includes(id)), 'exactly the overdue rows are deleted')
    t.equal(await errorCode(rows.insert(guest(2000, outlived[0]))), 'LEVEL_CONDITION_FAILED', 'the duplicate value is unique again')
    t.deepEqual(await contend(200), [], 'this version drops no TTL')
    const { missing, stale, duplicates } = await rows.check({ repair: false })
    t.deepEqual([missing, stale, duplicates], [0, 0, []], 'rows and entries agree')
    await site.sleep(ttlMs + 2000)
    t.deepEqual([await ids(), await rows.count('byOwner')], [[PERMANENT], 1], 'all but the permanent row expire')
  }

  const running = story()
  if (await site.settle(running)) await running
  else t.fail('the steps hang')
})
