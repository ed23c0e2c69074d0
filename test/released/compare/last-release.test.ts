/** The same seeded programs see the same on the last release and in the working tree. See `test/README.md`. */
import test from 'tape'
import { releases } from '../../support/releases.ts'
import { accepted, isAcceptedBy } from './accepted.ts'
import { compare, describe } from './compare.ts'
import { defaultSeeds } from './seeds.ts'
import { loadVersion, TREE } from './versions.ts'
import { chosenSeeds, hasDefaultSeeds } from '../../support/seeds.ts'

const lastRelease = releases.at(-1)!.name
const { COMPARE_OLDER = lastRelease, COMPARE_NEWER = TREE, TRANSCRIPT } = process.env
const seeds = chosenSeeds ?? defaultSeeds

test(`programs see the same with ${COMPARE_OLDER} and ${COMPARE_NEWER}`, { timeout: 600_000 + 10_000 * seeds.length }, async (t) => {
  const pair = { older: await loadVersion(COMPARE_OLDER), newer: await loadVersion(COMPARE_NEWER) }
  const entries = COMPARE_OLDER === lastRelease && COMPARE_NEWER === TREE ? accepted : []
  const unused = new Set(entries)
  const codes = new Set<unknown>()
  for (const seed of seeds) {
    const { differences, history } = await compare(pair, seed, TRANSCRIPT === undefined ? undefined : line => { t.comment(line) })
    const breaks = differences.filter(difference => {
      const entry = entries.find(entry => isAcceptedBy(entry, difference))
      if (entry !== undefined) unused.delete(entry)
      return entry === undefined
    })
    for (const difference of breaks) t.fail(describe(pair, difference))
    if (breaks.length === 0) t.pass(`seed ${seed}`)
    for (const { code, older: seen } of history) {
      codes.add(seen.error?.code)
      // Either would be the same in both versions, and hide what the step is meant to compare.
      if (seen.hangs === true || seen.error?.code === 'ReferenceError') t.fail(`A step of seed ${seed} does not work with ${pair.older.name}: ${code}`)
    }
  }
  if (!hasDefaultSeeds) return
  t.deepEqual([...unused].map(({ corrects }) => corrects), [], 'each accepted difference still occurs')
  const usual = ['LEVEL_CONDITION_FAILED', 'LEVEL_INVALID_KEY', 'LEVEL_INVALID_ROW']
  t.deepEqual(usual.filter(code => !codes.has(code)), [], 'the programs meet the usual errors')
})
