/** An erasure in a cluster with a member of a release. Needs the git history. */
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { releasedPackage } from '../../support/packages.ts'
import { casts, Scene } from '../../support/scene.ts'
import { defer, tempDirectory } from '../../support/toolkit.ts'

for (const release of ['0.3.0', '0.5.0'] as const) {
  test(`a member of ${release} is unharmed, and reported as not done`, { timeout: 120_000 }, async t => {
    const old = await releasedPackage(release)
    const scene = new Scene(old.Replicator, casts.following, await tempDirectory(t))
    defer(t, () => scene.closeAll())
    const options = { failureTimeoutMs: 1000 }
    const [a, b] = ['a', 'b'].map(name => scene.start(name, options, Replicator as any)) as any[]
    const c = scene.start('c', options)
    await Promise.all([a.ready(), b.ready(), c.ready()])
    await a.db.put('key', 'value')
    const events: string[] = []
    c.on('disconnect', () => events.push('disconnect')).on('error', error => events.push(error.message))

    const { complete, nodes } = await a.erase({ waitMs: 500 })
    t.deepEqual([complete, nodes[2].name, nodes[2].done], [false, 'c', false])
    t.match(nodes[2].why, /older than 0\.6\.0/)
    await c.db.put('later', 'value')
    t.deepEqual([await a.db.get('later'), await c.db.get('key'), events], ['value', 'value', []])
  })
}
