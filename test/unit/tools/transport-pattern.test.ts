import { PassThrough } from 'node:stream'
import test from 'tape'
import { bytesAt, PatternReader } from '../../../lib/tools/transport-suite/bytes.ts'

test('the pattern of the transport suite exposes two swapped chunks of any usual size', { timeout: 30_000 }, async (t) => {
  for (let size = 1; size <= 65_536; size *= 2) {
    for (const first of [0, size]) {
      const stream = new PassThrough()
      const reader = new PatternReader(stream)
      stream.write(bytesAt(first, size))
      stream.end(bytesAt(size - first, size))
      await reader.ended
      t.equal(reader.wrong === null, first === 0, `${size} bytes, beginning at ${first}`)
    }
  }
})
