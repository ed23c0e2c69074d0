/** Random calls give the same results under `quorum-level run`, awaited or not, as on a real LevelDB when all are awaited. */
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { root } from '../../support/folders.ts'
import { dialectProject, dialects } from '../../support/program/dialects.ts'
import { site } from '../../support/program/machines.ts'
import { searchSeeds } from '../../support/tier.ts'

const timeout = 900_000
const flags = ['--level-folder', 'dbs']
const seeds = searchSeeds(45, 9)

for (const name of Object.keys(dialects)) {
  test(`${name}: random calls give the results of the real addon`, { timeout }, async t => {
    const [supervised, plain] = (await site(t, dialectProject())).machines
    const command = [process.execPath, join(root, 'test/support/program/random-calls.cjs'), name, seeds.join(), 'results.json']
    mkdirSync(join(plain.home, 'dbs'))
    const reference = plain.plain(command)
    t.equal(await reference.exited, 0, reference.stderr)
    await supervised.adopt([...flags, '--allow-empty'])
    const supervisor = supervised.alone({ flags, command: [...command, 'eager'] })
    t.match(await supervisor.programEnds(timeout), /exited with code 0/)
    await supervisor.stop()
    const [expected, actual] = [plain, supervised].map(({ home }): string[][] => JSON.parse(readFileSync(join(home, 'results.json'), 'utf8')))
    for (const [i, seed] of seeds.entries()) {
      const [lines = [], ours = []] = [expected?.[i], actual?.[i]]
      const at = lines.findIndex((line, n) => line !== ours[n])
      const opening = lines[Number(/^iterator (\d+)/.exec(lines[at] ?? '')?.[1]) - 1]
      t.ok(lines.length > 100, `seed ${seed} makes calls`)
      t.equal(ours[at], lines[at], `seed ${seed}${opening === undefined ? '' : `, with ${opening}`}`)
    }
  })
}
