import * as fc from 'fast-check'
import test from 'tape'
import { membersOf } from '../../../../lib/add-ons/archive/json-members.ts'
import { oneSeed } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'

const timeout = 60_000

function outcomeOf (read: () => unknown) {
  try {
    return JSON.stringify(read())
  } catch (error) {
    return (error as Error).name
  }
}

test('members are read as JSON.parse() reads them, also from a damaged text', { timeout }, async (t) => {
  const edit = fc.option(fc.tuple(fc.nat(), fc.constantFrom('', ',', ':', '0', '-', 'e', '.', 'x', ' ', '\u0001', '[]')))
  const outcomes = new Set<boolean>()
  await fc.assert(fc.property(fc.jsonValue(), fc.jsonValue(), fc.nat(2), edit, (other, value, spaces, edit) => {
    let text = JSON.stringify({ other, value }, null, spaces)
    const at = (edit?.[0] ?? 0) % text.length
    // The caller has checked that quotes and brackets are closed.
    if (edit !== null && !/["\\[\]{}]/.test(text[at]!)) text = text.slice(0, at) + edit[1] + text.slice(at + 1)
    const expected = outcomeOf(() => JSON.parse(text).value ?? null)
    outcomes.add(expected === 'SyntaxError')
    return outcomeOf(() => JSON.parse(membersOf(text, ['value']).get('value')?.json ?? 'null')) === expected
  }), { numRuns: scaled(3000), seed: oneSeed(1) })
  t.equal(outcomes.size, 2, 'valid and invalid texts')
})
