import * as fc from 'fast-check'
import tape from 'tape'
import { ByteReader, ByteWriter } from '../../../lib/wire/bytes.ts'
import { Slab } from '../../../lib/wire/slab.ts'

const timeout = 30_000

tape('writers on one slab encode any text as UTF-8, and leave each other alone', { timeout }, async (t) => {
  const slab = new Slab()
  const text = fc.tuple(fc.nat(300), fc.constantFrom('', 'é', '😀', '\ud800'), fc.nat(3))
    .map(([before, odd, after]) => 'a'.repeat(before) + odd + 'z'.repeat(after))
  const written = (await fc.sample(fc.tuple(fc.nat(1500), fc.array(text, { maxLength: 4 })), { seed: 1, numRuns: 1000 }))
    .map(([hint, texts]) => {
      const writer = new ByteWriter(hint, slab)
      for (const text of texts) writer.text(text)
      return { texts, reader: new ByteReader(writer.finish()) }
    })
  const wrong = written.filter(({ texts, reader }) => texts.some(text => !Buffer.from(text).equals(reader.bytes())) || reader.remaining > 0)
  t.deepEqual(wrong, [])
})
