import tape from 'tape'
import { WINDOW_BYTES, WINDOW_BYTES_MAX, CatchUpWindow, SHARED_EXTRA_BYTES } from '../../../../lib/core/catch-up/catch-up-window.ts'
import { Inbox } from '../../../../lib/net/links/inbox.ts'
import type { Received } from '../../../../lib/net/links/inbox.ts'
import { LinkOutbox } from '../../../../lib/net/links/outbox.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { World } from '../../../../lib/tools/sim/world.ts'
import { ByteWriter, WireError } from '../../../../lib/wire/bytes.ts'
import type { WireMessage } from '../../../../lib/wire/messages.ts'
import { writeMessage } from '../../../../lib/wire/messages.ts'
import { encodeOperations } from '../../../../lib/wire/operations.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'

const timeout = 60_000
const MIB = 1024 * 1024

function side (version: number, now: () => number, send: (frame: Uint8Array) => void): { outbox: LinkOutbox, inbox: Inbox } {
  const session = { version, send (frame: Uint8Array) { send(frame); return true } }
  const outbox = new LinkOutbox(session as unknown as ConstructorParameters<typeof LinkOutbox>[0], now)
  return { outbox, inbox: new Inbox(version, outbox, () => 2 * MIB) }
}

function submitOf (first: number, bytes: number): WireMessage {
  const body = encodeOperations([{ type: 'put', key: Uint8Array.of(1), value: new Uint8Array(bytes).fill(first) }])
  return { type: 'submit', epoch: 1, origin: 1, first, writes: [{ body, kind: 'write', key: '' }] }
}

function frameOf (...messages: WireMessage[]): Uint8Array {
  const writer = new ByteWriter()
  for (const message of messages) writeMessage(writer, message)
  return writer.finish()
}

/** Two sides of a connection, in virtual time. `line` may be changed at any moment. */
function connect (world: World, line: { bandwidth: number, delayMs: number }): { outbox: LinkOutbox, received: Received[] } {
  const received: Received[] = []
  const wire = (arrive: (frame: Uint8Array) => void): (frame: Uint8Array) => void => {
    let [freeAt, arrivesAt] = [0, 0]
    return frame => {
      freeAt = Math.max(freeAt, world.now) + frame.length / line.bandwidth
      arrivesAt = Math.max(arrivesAt + 1e-6, freeAt + line.delayMs)
      world.schedule(arrivesAt - world.now, 'arrives', () => { arrive(frame) })
    }
  }
  const near: ReturnType<typeof side> = side(3, () => world.now, wire(frame => { received.push(...far.inbox.take(frame)) }))
  const far = side(3, () => world.now, wire(frame => { near.inbox.take(frame) }))
  return { outbox: near.outbox, received }
}

tape('flow control: all data arrive, once and in order, however the line changes', { timeout }, async (t) => {
  for (const seed of seedsOr(1, scaled(20))) {
    const [world, random, line] = [new World(seed), new Random(seed), { bandwidth: 1, delayMs: 0 }]
    const { outbox, received } = connect(world, line)
    const sent = Array.from({ length: 60 }, (_, i) => submitOf(i + 1, Math.floor(random.skewed(1, 200_000))))
    for (const message of sent) {
      if (message === sent[0] || random.chance(0.2)) Object.assign(line, { bandwidth: random.pick([8, 1000, 1e6]), delayMs: random.pick([0, 5, 400]) })
      outbox.push(message)
      outbox.flush()
      await world.run(() => false, world.now + random.skewed(0.1, 3000))
    }
    await world.run(() => false, world.now + 1e7)
    t.ok(Buffer.from(frameOf(...received)).equals(frameOf(...sent)), `seed ${seed}`)
  }
})

tape('flow control: the window opens again after the line has become longer', { timeout }, async (t) => {
  const [world, line] = [new World(1), { bandwidth: 100_000, delayMs: 0.1 }]
  const { outbox, received } = connect(world, line)
  const transfer = async (count: number): Promise<number> => {
    const began = world.now
    received.length = 0
    for (let i = 0; i < count; i++) outbox.push(submitOf(i + 1, MIB))
    outbox.flush()
    await world.run(() => received.length === count, Infinity)
    return (world.now - began) / (2 * line.delayMs)
  }
  await transfer(1)
  line.delayMs = 200
  const roundTrips = await transfer(40)
  t.ok(roundTrips < 60, `40 MiB in ${Math.round(roundTrips)} round trips`)
})

tape('flow control: a session of an older version has none', { timeout }, async (t) => {
  const frames: Uint8Array[] = []
  const { outbox, inbox } = side(2, () => 0, frame => { frames.push(frame) })
  outbox.push(submitOf(1, MIB))
  outbox.flush()
  t.ok(Buffer.concat(frames).equals(frameOf(submitOf(1, MIB))))
  t.throws(() => inbox.take(frameOf({ type: 'mark' })), WireError)
})

tape('flow control: what breaks its rules is refused', { timeout }, async (t) => {
  const piece = (bytes: Uint8Array, last = true): WireMessage => ({ type: 'piece', last, bytes })
  const breaches: Array<[RegExp, WireMessage[]]> = [
    [/not asked for/, [{ type: 'receipt' }]],
    [/pieces of more than/, [piece(new Uint8Array(MIB), false), piece(new Uint8Array(MIB + 1), false)]],
    [/inside of pieces/, [piece(frameOf({ type: 'mark' }))]],
    [/unknown message type/, [piece(Uint8Array.of(0))]]
  ]
  for (const [why, messages] of breaches) t.throws(() => side(3, () => 0, () => {}).inbox.take(frameOf(...messages)), why)
})

tape('portions grow where latency limits a transfer, within one budget for all peers', { timeout }, async (t) => {
  const largest = (peers: number, roundMs: (bytes: number) => number): number => {
    const portions = new CatchUpWindow()
    const transfers = Array.from({ length: peers }, () => ({ now: 0, bytes: 0 }))
    let most = 0
    for (let round = 0; round < 20; round++) {
      for (const [i, transfer] of transfers.entries()) {
        transfer.bytes = portions.next(String(i), transfer.now)
        transfer.now += roundMs(transfer.bytes)
      }
      most = Math.max(most, transfers.reduce((sum, { bytes }) => sum + bytes, 0))
    }
    return most
  }
  t.equal(largest(1, () => 200), WINDOW_BYTES_MAX, 'a long line')
  t.equal(largest(1, bytes => bytes / 50_000), 2 * WINDOW_BYTES, 'a short one')
  t.equal(largest(1, bytes => bytes / 8), WINDOW_BYTES, 'a slow one')
  t.equal(largest(100, () => 200), 100 * WINDOW_BYTES + SHARED_EXTRA_BYTES, 'many long ones')
})
