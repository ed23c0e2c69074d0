import test from 'tape'
import { OperationsWriter } from '../../../lib/wire/operations.ts'

test('an empty value is encoded as a put with a length of 0, whether it is text or bytes', { timeout: 30_000 }, async (t) => {
  for (const value of ['', new Uint8Array(0)]) {
    const writer = new OperationsWriter()
    writer.add('a', value)
    writer.add('b', null)
    t.deepEqual([...writer.finish()], [2, 1, 1, 0x61, 0, 0, 1, 0x62])
  }
})
