import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import tape from 'tape'
import { bundle } from '../support/cluster/compile.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { isQuick, isWhole, searchSeeds } from '../support/tier.ts'
import { listSources } from '../support/list-sources.ts'
import { runSeed } from './harness/run-seed.ts'
import type { SimSettings } from './harness/settings.ts'
import { drawSettings, faultKinds, readSettings } from './harness/settings.ts'
import { shrink } from './harness/shrink.ts'
import { shortRunFlags } from '../support/node-flags.ts'

const folder = new URL('./seeds/', import.meta.url)

tape('no seed shows a violation', { timeout: 240_000 }, async (t) => {
  // A few seeds are not worth a second worker. The default is one per CPU.
  const workers = isQuick ? ['--workers', '1'] : []
  const seeds = searchSeeds(12, 3)
  if (seeds.some((seed, i) => seed !== seeds[0]! + i)) throw new Error('The simulator takes one range of seeds, such as SEEDS=1-500')
  const program = join(bundle({ main: 'test/sim/main.ts' }), 'main.js')
  const args = [...shortRunFlags, program, '--seeds', String(seeds.length), '--from', String(seeds[0]), ...workers]
  const output = await new Promise<string>((resolve) => {
    execFile(process.execPath, args, { maxBuffer: 1e8 }, (error, stdout, stderr) => { resolve(error === null ? stdout : `${stdout}\n${stderr}\n${error.message}`) })
  })
  t.ok(output.endsWith('\n0 violations\n'), output)
  const committed = Number(/(\d+) writes committed/.exec(output)?.[1])
  if (hasDefaultSeeds) t.ok(committed > (isWhole ? 400 : 0), `${committed} writes committed`)
})

if (!isQuick) {
  const stored = listSources(folder).filter(name => name.endsWith('.json'))

  tape('there are settings that once showed a violation', { timeout: 5000 }, async (t) => {
    t.ok(stored.length > 0, `${stored.length} stored settings`)
  })

  for (const file of stored) {
    tape(`what was found once is not found again: ${file}`, { timeout: 60_000 }, async (t) => {
      const settings = readSettings(readFileSync(new URL(file, folder), 'utf8'))
      t.deepEqual((await runSeed(settings)).problems, [])
    })
  }

  tape('the same seed gives the same trace, another seed another', { timeout: 60_000 }, async (t) => {
    const hashes = new Set<string>()
    for (const seed of [17, 44]) {
      const lines: string[] = []
      const first = await runSeed(drawSettings(seed))
      const second = await runSeed(drawSettings(seed), line => { lines.push(line) })
      t.equal(first.traceHash, second.traceHash, `seed ${seed}: also with a transcript`)
      t.equal(first.events, second.events)
      t.ok(lines.some(line => line.includes('is ready')), 'the transcript tells what happened')
      hashes.add(first.traceHash)
    }
    t.equal(hashes.size, 2)
  })
}

tape('the shrinker keeps what fails and drops the rest', { timeout: 120_000 }, async (t) => {
  const settings = { ...drawSettings(9), nodes: 5, operations: 400, keys: 30 }
  for (const kind of faultKinds) settings.faults[kind] = 4
  const seen: SimSettings[] = []
  // A bug that shows itself with three nodes, ten operations and a power cut.
  const smallest = await shrink(settings, smaller => { seen.push(smaller) }, async ({ nodes, operations, faults }) => nodes >= 3 && operations >= 10 && faults.powerCut > 0)
  t.ok(seen.length > 0, `${seen.length} steps`)
  t.deepEqual([smallest.nodes, smallest.operations, smallest.keys, smallest.clientsPerNode], [3, 10, 1, 1])
  t.deepEqual(faultKinds.filter(kind => smallest.faults[kind] > 0), ['powerCut'])
})
