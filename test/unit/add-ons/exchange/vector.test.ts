import test from 'tape'
import type { Vector } from '../../../../lib/add-ons/exchange/model/vector.ts'
import { countBeyond, covers, intersection, union } from '../../../../lib/add-ons/exchange/model/vector.ts'

const dotsOf = (vector: Vector): string[] =>
  [...vector].flatMap(([writer, length]) => Array.from({ length }, (_, i) => writer + i)).sort()

test('vectors behave like the sets of their dots', { timeout: 30_000 }, async (t) => {
  const counters = [0, 1, 3]
  const vectors = counters.flatMap(x => counters.map(y => new Map(Object.entries({ x, y }).filter(([, n]) => n > 0))))
  for (const a of vectors) {
    for (const b of vectors) {
      const [ofA, ofB] = [dotsOf(a), dotsOf(b)]
      const beyond = ofA.filter(dot => !ofB.includes(dot))
      t.deepEqual(
        [countBeyond(a, b), covers(b, a), dotsOf(union(a, b)), dotsOf(intersection(a, b))],
        [beyond.length, beyond.length === 0, [...beyond, ...ofB].sort(), ofA.filter(dot => ofB.includes(dot))],
        `{${ofA}} and {${ofB}}`
      )
    }
  }
})
