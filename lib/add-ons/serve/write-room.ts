/**
 * Refuses a client's write before it exhausts the heap. Decoded, small operations take about 30 times their encoded
 * size, so the byte limit is not enough. After crashing one node, the client would send the write to the next.
 */
import { Operations } from '../../core/model/operations.ts'
import type { Host } from './host.ts'

/** The heap is checked once per this many operations, so never for smaller writes. */
export const MEASURED_OPERATIONS = 8192

/** The minimum heap size of a decoded operation, its value, and its prefixed key copy. */
const [OPERATION_BYTES, VALUE_BYTES, PREFIX_BYTES] = [140, 100, 85]

/** The heap that each step of a write adds for one operation. */
const stepBytes = {
  /** The minimum for a decoded operation. Any excess is measured while decoding. */
  decode: OPERATION_BYTES,
  /** The deadline of an ephemeral key. */
  lease: 160,
  /** The operation's entry in a transaction's write set, and its commit. */
  transaction: 150,
  /** The comparison with the first write that had the same idempotency key. */
  comparison: 800
}

/** Throws LEVEL_TOO_LARGE unless the heap has room to take `left` of a write's `count` operations through `step`. */
export function assertRoom (host: Host, step: keyof typeof stepBytes, count: number, left = count): void {
  if (count >= MEASURED_OPERATIONS) assertBytes(host, count, left * stepBytes[step])
}

/** Refuses an oversized write up front, because filling the heap first would block the node for seconds. */
export function assertRoomToDecode (host: Host, bodies: readonly Uint8Array[], count: number, root: string): void {
  if (count < MEASURED_OPERATIONS) return
  let bytes = count * (OPERATION_BYTES + (root === '' ? 0 : PREFIX_BYTES))
  for (const body of bodies) {
    for (const operations = new Operations(body); operations.next();) if (operations.isPut) bytes += VALUE_BYTES
  }
  assertBytes(host, count, bytes)
}

function assertBytes ({ kernel }: Host, count: number, bytes: number): void {
  kernel.internals.assertHeapRoom?.(bytes, `A write of ${count} operations`, 'split it')
}
