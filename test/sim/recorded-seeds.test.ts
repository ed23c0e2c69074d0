/** Runs the simulator with the settings and seeds that catch its planted bugs. Each test has the name of its bug. */
import test from 'tape'
import { chosenSeeds, parseSeeds } from '../support/seeds.ts'
import { runSeed } from './harness/run-seed.ts'
import type { Focus } from './harness/settings.ts'
import { drawSettings, focus } from './harness/settings.ts'
import { noTrials } from './harness/trials.ts'
import { readCatches } from './mutants/catches.ts'
import { mutants } from './mutants/index.ts'

const catches = readCatches()
/** The problems of each run, by the command that replays it. Some runs catch several bugs. */
const finished = new Map<string, readonly string[]>()

for (const mutant of mutants.filter(({ test }) => test === undefined)) {
  test(mutant.name, { timeout: 600_000 }, async (t) => {
    const only: Focus = { changes: null, repeats: 0, asks: 0, observers: null, ...noTrials, ...mutant.focus }
    for (const seed of chosenSeeds ?? parseSeeds(catches[mutant.name]?.seeds ?? '1')) {
      const replay = `npm run sim -- --seed ${seed} --only '${JSON.stringify(only)}'`
      const problems = finished.get(replay) ?? await runSeed(focus(drawSettings(seed, only.changes !== null), only))
        .then(result => result.problems, (error: Error) => [`the run ended with ${error.stack}`])
      finished.set(replay, problems)
      if (problems.length === 0) t.pass(`seed ${seed}`)
      else t.fail(`seed ${seed}: ${problems[0]?.slice(0, 2000)}; replay it with: ${replay}`)
    }
  })
}
