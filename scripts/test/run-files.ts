/**
 * The program of a job: runs the test files in its arguments, one after the other, and prints TAP. A file is imported
 * when its turn has come, between two comments that `read-tap.ts` knows. An argument `file=module` names its
 * compiled form, too.
 */
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import tape from 'tape'
import { takeHiddenErrors } from '../../test/support/hidden-errors.ts'
import { hasDefaultSeeds, setRecordedSeeds } from '../../test/support/seeds.ts'
import type { Recorded } from './ci-selection.ts'
import { cpuMs } from './cpu-time.ts'
import { searches } from './searches.ts'

// Tape reports a teardown that throws, but never ends a test whose teardown rejects.
const { Test } = tape as unknown as { Test: { prototype: tape.Test } }
const { teardown } = Test.prototype
Test.prototype.teardown = function (this: tape.Test, callback) {
  teardown.call(this, () => {
    const result = callback()
    return result instanceof Promise ? result.catch((error: unknown) => { this.error(error ?? 'a teardown rejects') }) : result
  })
}

// Tape's comparison takes a millisecond for each object. It is needed only for what Node.js does not find equal.
const { deepEqual } = Test.prototype
for (const name of ['deepEqual', 'deepEquals', 'isEquivalent', 'same'] as const) {
  Test.prototype[name] = function (this: tape.Test, ...args: Parameters<typeof deepEqual>) {
    const [actual, expected, message = 'should be deeply equivalent', extra] = args
    if (args.length >= 2 && isDeepStrictEqual(actual, expected)) this.pass(message, extra)
    else deepEqual.apply(this, args)
  }
}

// A test's timeout is there to end a hang. In the pool, a test may get a quarter of a slow CPU.
const TIMEOUT_FACTOR = 3
const { timeoutAfter } = Test.prototype
Test.prototype.timeoutAfter = function (this: tape.Test, ms) { timeoutAfter.call(this, TIMEOUT_FACTOR * ms) }

// A test fails if a merge of calls has hidden an error.
const runnable = Test.prototype as tape.Test & { run (): void }
const { run } = runnable
runnable.run = function (this: tape.Test) {
  this.teardown(() => {
    for (const error of takeHiddenErrors()) this.error(error, `merged calls fail, but no lone call does: ${String(error)}`)
  })
  run.call(this)
}

// With SEEDS, only the seeded tests of a search run, and in a narrowed file only those that catch planted bugs. Tape
// calls `push()` as it declares a test at the top level of a file.
let isWanted: ((title: string) => boolean) | undefined
const declared = new Set<string>()
const { _results: results } = (tape as unknown as { getHarness (): { _results: { push (test: { name: string, _skip: boolean }): void } } }).getHarness()
const { push } = results
results.push = function (test) {
  if (isWanted?.(test.name) === false) test._skip = true
  declared.add(test.name)
  push.call(this, test)
}

// For `npm run reach` and `--ci`. A test that starts this program must not pass these variables on.
const { TEST_REACH, TEST_RECORDED = '{}' } = process.env
delete process.env.TEST_REACH
delete process.env.TEST_RECORDED
const recorded = JSON.parse(TEST_RECORDED) as Record<string, Recorded>
const recordReach = TEST_REACH === undefined ? undefined : await (await import('./reach/recorder.ts')).startRecorder(TEST_REACH)

function filterOf (file: string): typeof isWanted {
  const titles = recorded[file]?.titles
  if (titles !== undefined) return title => titles.includes(title)
  const parts = hasDefaultSeeds ? undefined : searches[file.slice('test/'.length, -'.test.ts'.length)]
  return parts && (title => parts.some(part => title.includes(part)))
}

function enqueue ([first, ...others]: readonly string[]): void {
  if (first === undefined) return
  const [file = '', module = file] = first.split('=')
  tape(`file ${file}`, async () => {
    const started = performance.now()
    const cpuBefore = cpuMs()
    try {
      isWanted = filterOf(file)
      declared.clear()
      setRecordedSeeds(recorded[file]?.seeds ?? [])
      await import(pathToFileURL(module).href)
      const lost = recorded[file]?.titles?.find(title => !declared.has(title))
      if (lost !== undefined) throw new Error(`No test has the title "${lost}", which catches a planted bug. Run npm run mutants -- --save`)
    } finally {
      isWanted = undefined
      // Tape runs tests in the order in which they were declared, so these follow the tests of the file.
      tape('end of file', async (t) => {
        t.comment(`file took ${Math.round(performance.now() - started)} ms, ${Math.round(cpuMs() - cpuBefore)} ms of CPU`)
        await recordReach?.(file)
      })
      enqueue(others)
    }
  })
}

enqueue(process.argv.slice(2))
