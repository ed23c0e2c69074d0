import test from 'tape'
import { realEnvironment } from '../../../../lib/base/env.ts'
import type { Group } from '../../../../lib/core/model/entry.ts'
import { FeedHub } from '../../../../lib/replicator/feeds/hub.ts'
import type { Node } from '../../../../lib/node/node.ts'
import { encodeOperations } from '../../../../lib/wire/operations.ts'

const timeout = 30_000
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

function groupAt (first: number, value: string): Group {
  const body = encodeOperations([{ type: 'put', key: bytes('k'), value: bytes(value) }])
  return { epoch: 1, first, stamp: { time: 1000 + first, age: first }, entries: [{ kind: 'write', origin: 1, number: first, body }] }
}

test('what is not applied yet may be cut: nobody keeps it', { timeout }, async (t) => {
  const core = { applied: 1, base: { position: 0 } }
  let log = [groupAt(1, 'one'), groupAt(2, 'cut')]
  const node = { core, watch: () => {}, readLog: async (from: number) => log.filter(({ first }) => first >= from) }
  const hub = new FeedHub(node as unknown as Node, realEnvironment, 0, 1000)
  t.equal(await hub.group(1), log[0])

  log = [groupAt(1, 'one'), groupAt(2, 'two'), groupAt(3, 'three')]
  for (const group of log.slice(1)) {
    core.applied = group.first
    hub.onApplied([group])
  }
  t.equal(await hub.group(2), log[1])
})

test('feeds that come and go do not make a reader of the log begin again', { timeout }, async (t) => {
  const core = { applied: 1, base: { position: 0 } }
  let reads = 0
  const readLog = async () => {
    if (++reads < 5) hub.unwatch(hub.watch([bytes('a'), bytes('b')]))
    return [groupAt(1, 'one')]
  }
  const hub: FeedHub = new FeedHub({ core, watch: () => {}, readLog } as unknown as Node, realEnvironment, 0, 1000)
  hub.watch(null)
  await hub.group(1)
  t.equal(reads, 1)
})
