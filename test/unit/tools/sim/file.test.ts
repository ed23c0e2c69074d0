import test from 'tape'
import { SECTOR_BYTES, SimFile } from '../../../../lib/tools/sim/file.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'

test('after a failed fsync, the next one covers only what was written again', { timeout: 30_000 }, async (t) => {
  const bytes = new Uint8Array(100 * SECTOR_BYTES).fill(1)
  for (const isRewritten of [false, true]) {
    const [file, random] = [new SimFile({ size: bytes.length, sectors: new Map() }, true), new Random(1)]
    file.write(0, bytes)
    file.failSync(random)
    if (isRewritten) file.write(0, bytes)
    file.sync()
    file.cutPower(random)
    t.equal(file.memory.read(0, bytes.length).includes(0), !isRewritten)
  }
})
