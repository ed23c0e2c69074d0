import { createRequire } from 'node:module'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { AnyLevel } from '../../lib/base/any-level.ts'
import test from 'tape'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'

const require = createRequire(import.meta.url)

type SuiteFactory = (options?: object) => object
const levelSuite = require('abstract-level/test') as (options: { test: typeof test, factory: SuiteFactory }) => void

/** Any database, before or after it is wrapped. */
export type Level = AnyLevel

/** Makes a plain database. */
export type MakeLevel = (options?: object) => Level

/** Wraps a database that was just made, synchronously. Returns the one to test. */
export type Wrap = (db: Level, make: MakeLevel) => Level

export const makeMemoryLevel: MakeLevel = (options) => new MemoryLevel(options as object)

/** With the other way in which memory-level keeps bytes. */
export const makeMemoryLevelOfViews: MakeLevel = (options) => new MemoryLevel({ ...options, storeEncoding: 'view' })

const directories: string[] = []

/** A directory for one database. All are removed in the end. */
export function newDirectory (): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorum-level-suite-'))
  directories.push(directory)
  return directory
}

export const makeClassicLevel: MakeLevel = (options) => new ClassicLevel(newDirectory(), options as object)

export interface RunningTest {
  name: string
  number: number
}

let running: RunningTest = { name: '', number: 0 }

/** The test of the suite that runs. */
export const runningTest = (): RunningTest => running

/** The tests that the suite generates for each combination of method and options. No other test depends on one. */
const variants = /^((iterator|keys|values)\(\)|\w+\(\) on |clear\(\) range|prewrite hook|db emits|\w+ encoding:)(?!.* (setup|teardown)$)/

/**
 * Runs abstract-level's own test suite on wrapped databases. `testsMin` is how many tests it has for the bare database,
 * so that none gets lost because a feature seems not to be supported. `isSampled` chooses among the variants.
 * `prepare` is awaited before each test.
 */
export function runSuite (
  make: MakeLevel, wrap: Wrap, testsMin: number, isSampled = (): boolean => true, prepare?: () => Promise<void>
): void {
  let tests = 0

  // Most of the tests of the suite have no time-out of their own; one that hangs must not hide those after it.
  const counted = (name: string, ...rest: unknown[]) => {
    const callback = rest.at(-1) as test.TestCase
    const options = typeof rest[0] === 'object' ? rest[0] as object : {}
    tests++
    if (variants.test(name) && !isSampled()) return
    test(name, { timeout: 30000, ...options }, (t) => {
      running = { name, number: running.number + 1 }
      if (prepare === undefined) return callback(t)
      // To return this promise would also end the tests that use callbacks.
      prepare().then(async () => {
        const result = callback(t)
        if (result === undefined) return
        await result
        t.end()
      }).catch(t.end)
    })
  }

  levelSuite({
    test: Object.assign(counted, test) as typeof test,
    factory: (options) => wrap(make(options), make)
  })

  test('the suite offers all its tests', { timeout: 30000 }, async (t) => {
    t.ok(tests >= testsMin, `${tests} of at least ${testsMin} tests`)
  })
}

/** How many tests the suite has for the bare databases. */
export const memoryTestsMin = 1464
export const classicTestsMin = 1509

// When every database is closed. First of all listeners, for that of tape ends the process.
process.prependListener('exit', () => {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
})
