/** The files that the autopilot of a release has left beside the databases. */
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import type { AutopilotFacts } from '../support/released-fixtures.ts'
import { unpack } from '../support/released-fixtures.ts'
import { releases } from '../support/releases.ts'
import type { SceneNode } from '../support/scene.ts'
import { errorCode, eventually } from '../support/toolkit.ts'

const timeout = 120_000

for (const release of releases.filter(({ level }) => level >= 4)) {
  test(`autopilot of ${release.name}: a move of damaged data is finished, and a removal holds`, { timeout }, async (t) => {
    const { scene, facts } = unpack<AutopilotFacts>(t, release, 'autopilot')
    const list = (path: string): string[] => readdirSync(join(scene.directory, path)).sort()
    const stateOf = (name: string): AutopilotFacts['states'][string] => {
      return JSON.parse(readFileSync(join(scene.directory, name, 'autopilot/state.json'), 'utf8'))
    }
    const kept = list('c/autopilot/damaged')
    const moved = [...list('b'), ...list('b/autopilot/damaged.partial')].filter((name) => /^(CURRENT|MANIFEST|\d)/.test(name))

    const [a, b, c] = await scene.startAll(['a', 'b', 'c']) as [SceneNode, SceneNode, SceneNode]
    t.deepEqual([a, b, c].map((node) => node.stats().cluster), Array(3).fill(scene.facts.cluster), 'the same cluster')
    t.deepEqual([a.stats().id, b.stats().id === facts.ids.b, c.stats().id], [facts.ids.a, false, facts.ids.c], 'only b is a new node')
    t.deepEqual(await b.db.getMany(['c-9', 'd-9']), ['c-9', 'd-9'], 'it has a new copy')
    t.deepEqual(moved.filter((name) => !list('b/autopilot/damaged').includes(name)), [], `all its ${moved.length} old files are set aside`)
    t.deepEqual(list('c/autopilot/damaged'), kept, 'c keeps the data that it has set aside')

    const d = scene.start('d')
    d.on('error', () => {})
    t.equal(await errorCode(d.ready()), 'LEVEL_REMOVED', 'the node that an operator has removed stays out')
    t.equal(a.stats().members.length, 3)
    await scene.closeAll()
    const { repairedAt, expulsions } = stateOf('c')
    t.deepEqual([repairedAt, expulsions], [facts.states.c?.repairedAt, facts.states.c?.expulsions], 'the last repair and the removal are remembered')
  })

  test(`autopilot of ${release.name}: a node without data remembers its cluster`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'autopilot')
    const directory = join(scene.directory, 'a')
    for (const name of readdirSync(directory)) if (name !== 'autopilot') rmSync(join(directory, name), { recursive: true })
    const a = scene.start('a')
    a.on('error', () => {})
    await eventually(() => /has known a cluster/.test(a.stats().waitingFor))
    t.pass('it founds none')
  })
}
