import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import test from 'tape'
import { bundle } from '../../../support/cluster/compile.ts'
import type { FileFaults } from '../../../support/file-faults-process.ts'
import { shortRunFlags } from '../../../support/node-flags.ts'
import { partOf } from '../../../support/tier.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

const timeout = 1_200_000
const script = join(bundle({ program: 'test/support/file-faults-process.ts' }), 'program.js')
const digits = partOf([0, 1, 2, 3, 4, 5, 6, 7, 8, 9], 10)
const cases = [['root', false], ['root', true], ['sublevel', true], ['autopilot', true]] as const

for (const [kind, isLasting] of cases) {
  const fault = isLasting ? 'all file calls fail from the Nth on' : 'the Nth file call fails'
  test(`${kind}: a node closes, releases its files and keeps its writes if ${fault}`, { timeout }, async t => {
    const faults: FileFaults = { directory: await tempDirectory(t), kind, isLasting, digits }
    const { status, signal, stdout, stderr } =
      spawnSync(process.execPath, [...shortRunFlags, script, JSON.stringify(faults)], { encoding: 'utf8', timeout })
    const last = Number(stdout.trim().split('\n').at(-1))
    t.equal(signal ?? status, 0, `the process ends by itself, at N = ${last} ${stderr}`)
    t.ok(last > 100, 'the faults have reached the calls of the node')
  })
}
