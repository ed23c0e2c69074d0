import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'tape'
import { CallOrder } from '../../../../lib/add-ons/handle/call-order.ts'

test('calls write in their order, even after one has failed', { timeout: 30_000 }, async (t) => {
  const order = new CallOrder()
  const written: string[] = []
  const write = (row: string) => order.write(row, async slot => {
    await slot.earlier
    written.push(row)
  })
  const failed = order.write('a', async () => { throw new Error('invalid') }).catch(({ message }) => message)
  for (const row of 'aba') void write(row)
  await nextTurn()
  t.deepEqual([await failed, written, order.isWriting('a')], ['invalid', ['a', 'b', 'a'], false])
})
