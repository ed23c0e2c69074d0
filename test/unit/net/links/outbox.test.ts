import tape from 'tape'
import { unconfirmedNotice } from '../../../../lib/core/model/unconfirmed.ts'
import { readFrame } from '../../../../lib/net/links/inbox.ts'
import { LinkOutbox } from '../../../../lib/net/links/outbox.ts'
import { WRITE_ITEMS_MAX } from '../../../../lib/wire/bytes.ts'
import type { WireMessage } from '../../../../lib/wire/messages.ts'
import { encodeOperations } from '../../../../lib/wire/operations.ts'

type Submit = WireMessage & { type: 'submit' }

/** It deletes so many keys, of no bytes: no item is smaller. `looked`: how many keys its transaction has looked up. */
function submitOf (first: number, operations: number, looked = 0): Submit {
  const body = encodeOperations(new Array(operations).fill({ type: 'del', key: new Uint8Array(0) }))
  const reads = { line: '0'.repeat(16), position: 1, keys: new Array<number>(looked).fill(7), ranges: [], favourMs: 0 }
  return { type: 'submit', epoch: 1, origin: 1, first, writes: [{ body, kind: 'write', key: '', reads }] }
}

tape('a write with all items that it may have is taken, whatever shares its frame', { timeout: 60_000 }, async (t) => {
  const frames: Uint8Array[] = []
  const outbox = new LinkOutbox({ send: (frame: Uint8Array) => { frames.push(frame); return true } } as unknown as ConstructorParameters<typeof LinkOutbox>[0], () => 0)
  // Just not enough for a frame.
  outbox.push(submitOf(1, 131_000))
  outbox.push(submitOf(2, 1, WRITE_ITEMS_MAX - 1))
  outbox.flush()
  t.equal(frames.length, 1)
  t.deepEqual(readFrame(frames[0] as Uint8Array).map(message => (message as Submit).first), [1, 2])
})

tape('a digest does not replace the queued notice of an unconfirmed copy', { timeout: 60_000 }, async (t) => {
  const frames: Uint8Array[] = []
  const outbox = new LinkOutbox({ send: (frame: Uint8Array) => { frames.push(frame); return true } } as unknown as ConstructorParameters<typeof LinkOutbox>[0], () => 0)
  const digest = { type: 'digest', position: 5, digest: '11' } as const
  for (const message of [unconfirmedNotice, unconfirmedNotice, digest]) outbox.push(message)
  outbox.flush()
  t.deepEqual(frames.flatMap(frame => readFrame(frame)), [unconfirmedNotice, digest])
})
