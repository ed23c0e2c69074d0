import { writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import test from 'tape'
import { findCatch } from '../sim/mutants/find-catch.ts'
import type { Mutant } from '../sim/mutants/index.ts'
import { withMutant } from '../sim/mutants/run.ts'
import { temporaryFolder } from '../support/folders.ts'

const timeout = 60_000
const file = join(relative('.', temporaryFolder('planted-')), 'sample.test.ts')
writeFileSync(file, `
  import test from 'tape'
  import { eventually } from '../../test/support/toolkit.ts'
  // at the top
  let isPrepared = false
  test('first', async t => { isPrepared = true; t.pass() })
  test('second', async t => {
    // in the test
    t.pass()
  })
  test('third', async t => { t.ok(isPrepared, 'prepared') })
`)
const bug = (replace: string, find = '// in the test'): Mutant => ({ name: 'sample', file, test: file, find, replace })

test('only a failed assertion catches a planted bug', { timeout }, async (t) => {
  const outcomes: Array<[Mutant, RegExp]> = [
    [bug('t.fail("wrong"); while (true);'), /^caught$/],
    [bug('t.test("inner", async t => t.fail("wrong"))'), /^caught$/],
    [bug(''), /^survived$/],
    [bug('}'), /Build failed/],
    [bug('', 'no such text'), /not exactly once/],
    [bug('throw new Error("wrong")', '// at the top'), /^no test ran/],
    [bug('missing()'), /^broken code/],
    [bug('t.timeoutAfter(1); await new Promise(() => {})'), /^a timeout/],
    [bug('await eventually(() => false, 1)'), /^a timeout/],
    [bug('await new Promise(() => setTimeout(() => { throw new Error("wrong") }))'), /^a crash/],
    [bug('await new Promise(() => {})'), /^a crash or a hang/],
    [bug('t.fail("late")'), /^another assertion/],
    [bug('t.equal("LEVEL_TIMEOUT", "resolved", "wrong")'), /^another assertion/]
  ]
  for (const [mutant, expected] of outcomes) {
    const outcome = await withMutant(mutant, run => run({ title: 'second', assertion: 'wrong' }))
      .then(({ failure, error = 'survived' }) => failure === undefined ? error : 'caught', String)
    t.match(outcome, expected, mutant.replace)
  }
})

test('a catch is recorded only if its test passes without the bug', { timeout }, async (t) => {
  const search = (mutant: Mutant, title: string) => withMutant(mutant, run => findCatch(mutant, run, 0, { title }))
  t.same((await search(bug('t.fail("key 12 is lost")'), 'an old title')).found, { title: 'second', seeds: undefined, assertion: 'key # is lost' })
  t.same(await search(bug(''), 'third'), { error: '"third" fails without the bug, too: prepared' })
})
