/** Keyv's own test suite for storage adapters. */
import type { Test } from 'tape'
import { importFromNpm } from './from-npm.ts'

const suite = '@keyv/test-suite@2.1.2'
/** What the suite imports. It also lists sqlite3 and vitest, some 180 packages, so it is unpacked and not installed. */
const packages = ['timekeeper@2.3.1', 'bignumber.js@9.3.1', 'json-bigint@1.0.0']

type Body = (context: { expect: unknown }) => unknown
type Part = (runner: object, Keyv: unknown, store: () => unknown) => void

export interface Installed {
  parts: Record<'keyvApiTests' | 'keyvValueTests' | 'keyvNamespaceTest' | 'keyvIteratorTests', Part>
}

/** Installs them once. */
export async function install (): Promise<Installed> {
  const index = "export * as parts from './package/dist/index.js'\n"
  return await importFromNpm<Installed>([suite, ...packages].join('+'), packages, index, suite)
}

/** Runs a part of the suite with tape's assertions in place of vitest's. Resolves with the number of its cases. */
export async function runPart (t: Test, part: Part, Keyv: unknown, store: () => unknown): Promise<number> {
  const [before, after]: [Array<() => unknown>, Array<() => unknown>] = [[], []]
  const cases: Array<[string, Body]> = []
  part({
    beforeEach: (hook: () => unknown) => before.push(hook),
    afterEach: (hook: () => unknown) => after.push(hook),
    it: (name: string, body: Body) => cases.push([name, body])
  }, Keyv, store)

  for (const [name, body] of cases) {
    let [count, planned] = [0, -1]
    const expect = (actual: unknown): object => {
      count++
      return {
        toBe: (expected: unknown) => { t.equal(actual, expected, name) },
        toEqual: (expected: unknown) => { t.deepEqual(actual, expected, name) },
        toBeTruthy: () => { t.ok(actual, name) },
        toBeFalsy: () => { t.notOk(actual, name) },
        toBeNull: () => { t.equal(actual, null, name) },
        toBeDefined: () => { t.notEqual(actual, undefined, name) },
        toBeUndefined: () => { t.equal(actual, undefined, name) }
      }
    }
    for (const hook of before) await hook()
    await body({ expect: Object.assign(expect, { assertions: (number: number) => { planned = number } }) })
    for (const hook of after) await hook()
    if (planned !== -1) t.equal(count, planned, `${name}: all assertions`)
  }
  return cases.length
}
