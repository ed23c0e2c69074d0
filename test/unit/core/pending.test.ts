import tape from 'tape'
import { PendingKeys, PendingRanges } from '../../../lib/core/log/pending.ts'
import type { Group } from '../../../lib/core/model/entry.ts'
import { encodeOperations } from '../../../lib/wire/operations.ts'
import { bytes } from '../../support/core-cluster.ts'

/** At `position`, with so many keys. */
function write (position: number, count: number): Group {
  const body = encodeOperations(Array.from({ length: count }, (_, i) => ({ type: 'put', key: bytes(`k${i}`), value: bytes('v') })))
  return { epoch: 1, first: position, entries: [{ kind: 'write', origin: 1, number: position, body }] }
}

tape('a write with very many keys is pending on each of them, and hardly on others', { timeout: 30_000 }, async (t) => {
  const count = 150_000
  const pending = new PendingKeys()
  const [before, large, after] = [write(1, 10), write(2, count), write(3, 1)]
  for (const group of [before, large, after]) pending.mark(group)

  const positions = Array.from({ length: count }, (_, i) => pending.position(bytes(`k${i}`)))
  t.equal(positions[0], 3, 'the last one counts')
  t.deepEqual([...new Set(positions.slice(1))], [2], 'each of its keys waits for it')
  const others = Array.from({ length: 1000 }, (_, i) => pending.position(bytes(`other ${i}`))).filter(position => position > 0)
  t.ok(others.length < 100, `${others.length} of 1000 other keys wait`)
  t.equal(new PendingRanges().lastTouching([before, large, after], () => false, 0), 2, 'ranges wait for it, whatever is in them')
  t.equal(new PendingRanges().lastTouching([before, after], () => false, 0), 0)

  pending.release(before)
  pending.release(large)
  t.deepEqual([0, 9, 10].map(i => pending.position(bytes(`k${i}`))), [3, 0, 0], 'until it is applied')
  pending.release(after)
  t.ok(pending.empty)
})

tape('many reads of ranges do not go through all that is pending again and again', { timeout: 30_000 }, async (t) => {
  const groups = Array.from({ length: 100 }, (_, i) => write(i + 1, 100))
  const ranges = new PendingRanges()
  let compared = 0
  const inRange = (): boolean => {
    compared++
    return false
  }
  t.equal(ranges.lastTouching(groups, inRange, 0), 0)
  const found = Array.from({ length: 1000 }, () => ranges.lastTouching(groups, inRange, 0))
  t.equal(found.at(-1), 100, 'it waits for all')
  t.ok(compared <= 100_000, `${compared} operations`)
  t.equal(ranges.lastTouching(groups, inRange, 50), 0, 'a moment later, it is looked for again')
})
