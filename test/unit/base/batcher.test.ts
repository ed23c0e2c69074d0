import test from 'tape'
import { Batcher, splitLike } from '../../../lib/base/batcher.ts'
import { AssertionError, codes, ReplicatorError } from '../../../lib/base/errors.ts'
import { takeHiddenErrors } from '../../support/hidden-errors.ts'

const timeout = 10_000

/** Makes two calls whose merge fails. Alone, the second fails with `loneError`, if that is given. */
function twoCalls (mergeError: Error, loneError?: Error): Promise<unknown[]> {
  const batcher = new Batcher<number, number>({
    schedule: flush => { queueMicrotask(flush) },
    sizeMax: 2,
    together: () => Promise.reject(mergeError),
    alone: item => item === 2 && loneError !== undefined ? Promise.reject(loneError) : Promise.resolve(item)
  })
  return Promise.all([1, 2].map(item => batcher.add(item).catch((error: unknown) => error)))
}

test('a failed merge falls back to lone calls, and tests see an error that those do not repeat', { timeout }, async t => {
  const [bug, refusal] = [new AssertionError('a bug'), new ReplicatorError(codes.unauthorized, 'refused')]
  t.deepEqual([await twoCalls(bug), takeHiddenErrors()], [[1, 2], [bug]], 'no call fails')
  t.deepEqual([await twoCalls(bug, refusal), takeHiddenErrors()], [[1, refusal], [bug]], 'a call has another error')
  t.deepEqual([await twoCalls(refusal, refusal), takeHiddenErrors()], [[1, refusal], []], 'a call repeats the error')
  t.deepEqual([await twoCalls(new ReplicatorError(codes.tooLarge, 'large')), takeHiddenErrors()], [[1, 2], []], 'the merge is too large')
  await Promise.all([twoCalls(refusal), twoCalls(refusal, refusal)])
  t.deepEqual(takeHiddenErrors(), [refusal], 'a call of another merge is no excuse')
})

test('a joined read must have one value for each key', { timeout }, async t => {
  t.deepEqual(splitLike([['a'], [], ['b', 'c']], [1, 2, 3]), [[1], [], [2, 3]])
  for (const values of [[1], [1, 2, 3]]) t.throws(() => splitLike([['a'], ['b']], values), AssertionError)
})
