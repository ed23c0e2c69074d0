/** The program's `clear()`. Like that of LevelDB, it is several writes. */
import type { AbstractSnapshot } from 'abstract-level'
import type { Bounds, Cursors } from './iterator.ts'
import { forms } from './protocol.ts'
import type { Operation } from './writes.ts'
import { deletionOf } from './writes.ts'

/** The limits of one write, so that it does not delay others. */
const WRITE = { keys: 4000, bytes: 128 * 2 ** 10 }
const NO_PREFIX = Buffer.alloc(0)

/** Yields the deletions of the snapshot's keys within the bounds, as writes. `id` names the cursor. */
export async function * deletionsIn (
  cursors: Cursors, id: string, bounds: Bounds, snapshot: AbstractSnapshot
): AsyncGenerator<Operation[]> {
  const request = { id, prefix: NO_PREFIX, keys: forms.text, values: forms.none, bytes: WRITE.bytes }
  try {
    for (let { options, limit, isBarred } = bounds; limit > 0; isBarred = undefined) {
      const part = { options, limit: Math.min(limit, WRITE.keys), isBarred }
      const [last, sizes, data] = await cursors.page({ ...request, bounds: part }, snapshot)
      const { buffer, byteOffset } = typeof data === 'string' ? Buffer.from(data) : data
      const deletions: Operation[] = []
      for (let i = 0, at = byteOffset; i < sizes.length; at += sizes.readUInt32LE(i), i += 8) {
        deletions.push(deletionOf(new Uint8Array(buffer, at, sizes.readUInt32LE(i))))
      }
      yield deletions
      if (last === undefined) return
      limit -= deletions.length
      options = { ...options, [options.reverse ? 'lt' : 'gt']: last }
      delete options[options.reverse ? 'lte' : 'gte']
    }
  } finally {
    await cursors.close(id)
  }
}
