/** What bounds the memory that the pieces of uploads cost a node. */
import { Duplex } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Test } from 'tape'
import test from 'tape'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { PieceBuffer } from '../../../../lib/add-ons/serve/piece-buffer.ts'
import type { ClientSession } from '../../../../lib/add-ons/serve/session.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { RpcLink } from '../../../../lib/net/rpc-link.ts'
import { Serving } from '../../../../lib/replicator/kernel/serving.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import {
  callName, calls, CLIENT_ID_BYTES, CLIENT_REVISION, CLIENT_VERSION, greeting
} from '../../../../lib/wire/client-messages.ts'
import { encode, uint } from '../../../../lib/wire/codec.ts'
import { concat } from '../../../support/bytes.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { clients, secrets } from '../../../support/served.ts'
import { cluster, eventually } from '../../../support/toolkit.ts'

const timeout = 180_000
const MIB = 2 ** 20

function piece (bytes: number): Uint8Array {
  const args = { isLast: false, bytes: new Uint8Array(bytes) }
  return concat(encode(uint, 1), encode(callName, 'piece'), encode(calls.piece.args, args))
}

/** Resolves with a function that admits a client which sends one frame so many times, and reads no answer. */
async function senders (t: Test): Promise<(frame: Uint8Array, count: number) => RpcLink> {
  const { a } = await cluster(t, { secret: secrets.members, failureTimeoutMs: timeout })
  serve(a.replicator, { clients })
  await a.db.put('key', 'value')
  const start = { version: CLIENT_VERSION, id: new Uint8Array(CLIENT_ID_BYTES), revision: CLIENT_REVISION, leaseMs: 0 }
  return (frame, count) => {
    const stream = new Duplex({ read () {}, write () {} })
    const link = new RpcLink(realEnvironment, stream, { onCall () {}, onDrain () {}, onClose () {} }, 0)
    new Serving(a.db).acceptor?.accept(link, 0, encode(greeting, start), () => {})
    for (let i = 0; i < count && link.error === null; i++) link.handler.onCall('frame', frame, () => {})
    return link
  }
}

test('pieces of any size are joined, with little spare capacity', async t => {
  for (const seed of seedsOr(1, 10)) {
    const [random, buffer] = [new Random(seed), new PieceBuffer()]
    const parts = Array.from({ length: 30 }, (_, i) => Buffer.alloc(random.below(random.pick([2, 70_000])), `${i}, `))
    for (const part of parts.slice(0, -1)) buffer.add(part)
    t.ok(buffer.capacity - buffer.length < 16_384, `seed ${seed}`)
    t.ok(Buffer.concat(parts).equals(buffer.finish(parts.at(-1) as Buffer)))
  }
})

test('unfinished uploads are bounded for one client, and for all', { timeout }, async t => {
  const send = await senders(t)
  t.throws(() => send(piece(MIB), 33), /too large/)
  const links = Array.from({ length: 9 }, () => send(piece(MIB), 30))
  await eventually(() => links.some(({ error }) => error !== null))
  t.deepEqual(links.flatMap(({ error }) => error?.code ?? []), ['LEVEL_QUEUE_FULL'])
})

test('a client that sends empty pieces and reads no answers is dropped', { timeout }, async t => {
  const send = await senders(t)
  const frame = piece(0)
  const link = send(frame, 1)
  // With one piece per turn, each confirmation takes a frame, which costs the node the most memory.
  for (let i = 1; i < 300_000 && link.error === null; i++) {
    link.handler.onCall('frame', frame, () => {})
    await nextTurn()
  }
  t.equal(link.error?.code, 'LEVEL_QUEUE_FULL')
})

test('the confirmations of a flood of pieces in one turn share frames, and count as unread', { timeout }, async t => {
  const send = await senders(t)
  const count = 300_000
  // A confirmation takes one byte for the call's number, and one for its outcome.
  const bytes = 2 * count
  const session = send(piece(0), count).handler as ClientSession
  t.ok(session.unread >= bytes - MIB / 4, 'at most one frame is uncounted during the turn')
  await nextTurn()
  t.ok(session.unread >= bytes, 'all are counted after the turn')
  t.ok(session.unread < 1.1 * bytes, 'the frames add little')
})
