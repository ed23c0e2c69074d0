import test from 'tape'
import type { Index } from '../../../../lib/add-ons/table/keys.ts'
import { entriesOf, EntryMatcher } from '../../../../lib/add-ons/table/row-entries.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'

const timeout = 10_000

test('EntryMatcher agrees with entriesOf()', { timeout }, async t => {
  const random = new Random(1)
  const terms = [null, true, false, 0, -1, 1.5, '', 'a', 'a\0', 'a\0sb', '/', '\uD800', undefined, {}, ['a', 0], 'x'.repeat(16_000)]
  const indexOf = (): Index => ({
    id: 12, name: 'i', fields: ['a', 'b'], unique: random.chance(0.5), each: random.chance(0.2) ? 'b' : undefined, ready: true
  })
  const found = { same: 0, other: 0, wrong: 0 }
  for (let i = 0; i < 20_000; i++) {
    const [index, row, key] = [indexOf(), { a: random.pick(terms), b: random.pick(terms) }, random.pick(['', 'k'])]
    const other = { ...row, ...random.chance(0.5) && { [random.pick(['a', 'b'])]: random.pick(terms) } }
    for (const entry of entriesOf([random.chance(0.8) ? index : indexOf()], random.pick([key, 'k']), other).keys()) {
      const has = entriesOf([index], key, row).has(entry)
      found[has !== new EntryMatcher(index).has(key, row, entry) ? 'wrong' : has ? 'same' : 'other']++
    }
  }
  t.equal(found.wrong, 0)
  t.ok(found.same > 1000 && found.other > 1000)
})
