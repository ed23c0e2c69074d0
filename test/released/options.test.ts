import { mock } from 'node:test'
import { inspect } from 'node:util'
import test from 'tape'
import type { Outcomes } from '../support/option-outcomes.ts'
import { ARGUMENT, optionCalls, outcomesOf, probes } from '../support/option-outcomes.ts'
import { readFixture } from '../support/released-fixtures.ts'
import { releases } from '../support/releases.ts'

const timeout = 180_000

/** Oldest first, each recorded with the code of its release. */
const recorded = releases.filter(({ level }) => level >= 3)
  .map(release => ({ release, released: readFixture<Outcomes>(release, 'options') }))

test('each option accepts the values of the releases, and refuses others with the same class', { timeout }, async (t) => {
  const warn = mock.method(console, 'warn', () => {})
  const { calls, close } = await optionCalls('.')
  t.teardown(async () => {
    warn.mock.restore()
    await close()
  })
  const outcomes = await outcomesOf(calls)
  for (const { release, released } of recorded) {
    const differences = Object.entries(released).flatMap(([call, rows]) =>
      Object.entries(rows).flatMap(([name, row]) => probes.flatMap((probe, i) => {
        const now = outcomes[call]?.[name]?.[i]
        return now === row[i] ? [] : [`${call}, ${name}: ${inspect(probe)} was ${row[i]}, is ${now}`]
      })))
    // An empty array has no wrong option in it, and most calls have always taken it.
    const widened = release.name === '0.3.0' ? ['task', 'removePeer', 'release'] : []
    t.deepEqual(differences, widened.map(call => `${call}, ${ARGUMENT}: [] was T, is .`), release.name)
  }
})

test('each call names the option that a misspelt one resembles', { timeout }, async (t) => {
  const warnings: string[] = []
  const note = (text: string): void => { warnings.push(text) }
  const warn = mock.method(console, 'warn', note)
  const { calls, close } = await optionCalls('.', note)
  t.teardown(async () => {
    warn.mock.restore()
    await close()
  })
  for (const [call, { names, required, run }] of Object.entries(calls)) {
    // clear() also takes the options of the store's iterators, which only the store knows.
    if (call === 'clear') continue
    // runOnOne() leaves the check to acquire(), which has its own row.
    if (call === 'runOnOne') continue
    const meant = names.split(' ').reduce((a, b) => a.length >= b.length ? a : b)
    // A node logs each warning once.
    const misspelt = `${meant}${call[0]}`
    warnings.length = 0
    let thrown = ''
    try {
      await run({ ...required, [misspelt]: 1 })
    } catch (error) {
      if (error instanceof TypeError) thrown = error.message
    }
    // connect() passes unknown options to hooks, except those that resemble its own.
    const wasIgnored = call !== 'connect' && recorded.some(({ released }) => released[call]?.['unknown']?.startsWith('.'))
    t.equal(thrown === '', wasIgnored, `${call} ${wasIgnored ? 'warns' : 'throws'}`)
    t.match(wasIgnored ? warnings.join() : thrown, new RegExp(`'${misspelt}'.*: did you mean '${meant}'\\?`), call)
  }
})
