import tape from 'tape'
import { CopyCheck } from '../../../lib/core/catch-up/copy-check.ts'

const timeout = 30_000
const PATIENCE_MS = 1000

/** What happens to a copy with the data `ours`, from `sources` (null: unknown), among members that hold `data`. */
function outcome (sources: string | null, ours: number, data: Record<string, number>): string {
  const check = new CopyCheck()
  const steps: string[] = []
  for (const [i, source] of [...sources ?? ''].entries()) check.onChunk(source, i === 0)
  for (;;) {
    const decision = check.decide(Object.keys(data), [], 0, PATIENCE_MS)
    if (decision.is === 'verify') {
      steps.push(decision.peer)
      check.onCompared(decision.peer, 1, data[decision.peer] === ours)
    } else if (decision.is === 'recopy') {
      steps.push(`recopy ${decision.peer}`)
      check.onChunk(decision.peer, true)
      // A negative number stands for a disk of this node that changes every copy.
      if (ours >= 0) ours = data[decision.peer] as number
    } else return [...steps, decision.is].join(', ')
  }
}

tape('a copy needs two members that hold the same, where there are two', { timeout }, async t => {
  t.equal(outcome('a', 0, { a: 0, b: 0, c: 0 }), 'b, accept')
  t.equal(outcome('a', 0, { a: 0 }), 'a, accept')
  t.equal(outcome('ab', 0, { a: 0, b: 0 }), 'a, b, accept', 'each has given a part')
  t.equal(outcome(null, 0, { a: 0, b: 0, c: 0 }), 'a, b, accept', 'after a restart')
  t.equal(outcome('a', 0, { a: 0, b: 1, c: 0 }), 'b, c, accept', 'the first that is asked is damaged')
  t.equal(outcome('a', 1, { a: 1, b: 0, c: 0 }), 'b, c, a, recopy b, a, c, accept', 'the source is damaged')
  t.equal(outcome('a', 1, { a: 1, b: 0 }), 'b, a, diverged', 'one against one')
  t.equal(outcome('a', -1, { a: 0, b: 0 }), 'b, a, recopy a, b, a, recopy a, b, a, diverged')
})

tape('a second member is waited for, but not for ever', { timeout }, async t => {
  const check = new CopyCheck()
  check.onChunk('a', true)
  t.same(check.decide(['a'], ['a', 'b'], 0, PATIENCE_MS), { is: 'wait' })
  t.same(check.decide(['a', 'b'], ['a', 'b'], 500, PATIENCE_MS), { is: 'verify', peer: 'b' })
  t.same(check.decide(['a'], ['a', 'b'], PATIENCE_MS, PATIENCE_MS), { is: 'verify', peer: 'a' })
  for (const peer of 'ab') check.onDigestTimeout(peer)
  t.same(check.decide(['a', 'b'], [], 2000, PATIENCE_MS), { is: 'wait' }, 'nobody has answered')
  t.same(check.decide(['a', 'b'], [], 2000, PATIENCE_MS), { is: 'verify', peer: 'b' })
})
