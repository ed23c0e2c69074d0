import { availableParallelism } from 'node:os'
import tape from 'tape'
import { crc32c } from '../../lib/wire/crc32c.ts'
import { isRest } from '../support/tier.ts'
import { mutants } from './mutants/index.ts'
import { runMutant } from './mutants/run.ts'

const SEEDS_MAX = 600

tape('the simulator catches planted bugs', { timeout: 600_000 }, async (t) => {
  // A sample of those that show themselves soon, by their names: all of them take as long as everything else.
  const sample = mutants.filter(({ name, slow }) => slow !== true && crc32c(new TextEncoder().encode(name)) % (isRest ? 24 : 12) === 2)
  const { MUTANTS: wanted } = process.env
  const waiting = wanted === undefined ? sample : mutants.filter(({ name }) => wanted === 'all' || name.includes(wanted))
  t.ok(waiting.length > 0, `${waiting.length} bugs`)
  await Promise.all(Array.from({ length: availableParallelism() }, async () => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const output = await runMutant(mutant, SEEDS_MAX)
      const found = mutant.test === undefined ? output?.split('\n').find(line => line.startsWith('seed '))?.split(':')[0] : output
      t.ok(output !== null, `${mutant.name}: ${found ?? `not within ${SEEDS_MAX} seeds`}`)
    }
  }))
})
