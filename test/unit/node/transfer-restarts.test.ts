import test from 'tape'
import type { Transfer } from '../../../lib/core/catch-up/snapshot-transfer.ts'
import type { PeerStatusSource } from '../../../lib/node/describe.ts'
import { TransferRestarts } from '../../../lib/node/transfer-restarts.ts'

const timeout = 30_000
const others: PeerStatusSource = { missing: [], silent: [], labelOf: id => id.toUpperCase() }

/** The warnings for these steps, which are an hour apart. */
function warningsOf (...steps: Array<Transfer['cause'] | 'ready'>): string[] {
  const restarts = new TransferRestarts()
  let transfer: Transfer | null = null
  return steps.flatMap((step, hour) => {
    if (step !== 'ready') transfer = { source: 'b', cause: step }
    return restarts.observe({ ready: step === 'ready', transfer, now: hour * 3_600_000 }, others) ?? []
  })
}

test('restarts are counted since the node was last ready, and the last cause is named', { timeout }, async t => {
  t.deepEqual(warningsOf('joins', 'behind', 'ready', 'behind', 'behind', 'ready', 'behind'), [])
  t.deepEqual(warningsOf('joins', 'joins', 'joins', 'behind'), [], 'joining an empty cluster is no restart')
  t.match(warningsOf('joins', 'behind', 'differs').join(), /2 times: the copy differs from the data of B\./)
})
