/** A courier on the real network code, in virtual time: slow lines, and a peer whose frames the test writes. */
import { EventEmitter } from 'node:events'
import type { Duplex } from 'node:stream'
import test from 'tape'
import { codes } from '../../../../lib/base/errors.ts'
import type { Header } from '../../../../lib/add-ons/exchange/model/delta.ts'
import { encodeHeader, FORMAT, NO_BASE } from '../../../../lib/add-ons/exchange/model/delta.ts'
import { EMPTY } from '../../../../lib/add-ons/exchange/model/vector.ts'
import type { Message } from '../../../../lib/add-ons/exchange/stream/messages.ts'
import { baseAfter, decodeFrame, encodeFrame, encodeHello } from '../../../../lib/add-ons/exchange/stream/messages.ts'
import { realInternals } from '../../../../lib/replicator/internals.ts'
import { fixedLimits } from '../../../../lib/config/limits.ts'
import { duplexPair, PairEnd } from '../../../../lib/net/duplex-pair.ts'
import type { NetworkHandler, Session } from '../../../../lib/net/network.ts'
import type { WebSocketLike } from '../../../../lib/net/transports/websocket.ts'
import { webSocketStream } from '../../../../lib/net/transports/websocket.ts'
import { crc32c } from '../../../../lib/wire/crc32c.ts'
import type { NodeOptions, RigNode } from './stream-rig.ts'
import { codesOf, has, Rig } from './stream-rig.ts'

const timeout = 60_000
const MIB = 2 ** 20

/** One direction of a line of 64 kbit/s. */
function slowLine (rig: Rig): (bytes: number, arrive: () => void) => void {
  let freeAt = 0
  return (bytes, arrive) => {
    freeAt = Math.max(freeAt, rig.world.now) + bytes / 8
    rig.world.schedule(freeAt + 100 - rig.world.now, 'arrives', arrive)
  }
}

const slowPairs: Record<string, (rig: Rig) => [Duplex, Duplex]> = {
  TCP: rig => duplexPair(class extends PairEnd {
    readonly #carry = slowLine(rig)
    override receive (chunk: Uint8Array, taken: () => void): void {
      for (let at = 0; at < chunk.length; at += 1400) {
        const packet = chunk.subarray(at, at + 1400)
        this.#carry(packet.length, () => { super.receive(packet, at + 1400 < chunk.length ? () => {} : taken) })
      }
    }
  }),
  // A message arrives whole, or not yet.
  WebSocket: rig => {
    const socket = (own: EventEmitter, other: EventEmitter, carry = slowLine(rig)): WebSocketLike => ({
      binaryType: '',
      readyState: 1,
      send (data: string | Uint8Array) {
        carry(data.length, () => other.emit('message', { data: typeof data === 'string' ? data : data.buffer }))
      },
      close () { carry(0, () => other.emit('close', { code: 1000 })) },
      addEventListener (type, listener) { own.on(type, listener) }
    })
    const [near, far] = [new EventEmitter(), new EventEmitter()]
    return [webSocketStream(socket(near, far)), webSocketStream(socket(far, near))]
  }
}

for (const [name, slowPair] of Object.entries(slowPairs)) {
  test(`stream: pieces of 1 MiB arrive over ${name} at 64 kbit/s`, { timeout }, async (t) => {
    const rig = new Rig()
    const { network } = realInternals
    const a = rig.add('a', { network })
    const transport = (): Duplex => {
      const [[near, far], server] = [slowPair(rig), a.courier.createServer()]
      server.pipe(far.on('error', () => {})).pipe(server)
      return near
    }
    const b = rig.add('b', { network, transport, dials: ['a'] })
    a.replica.shape = { pieces: 2, bytes: MIB }
    a.replica.write()
    t.ok(await rig.until(() => has(b, a) || b.events.length > 1, 300_000))
    t.deepEqual([b.events, b.replica.receipts], [['connect a'], ['stored', 'applied']])
    await rig.outcome(Promise.all([a.courier.close(), b.courier.close()]))
  })
}

/** The other side of a courier's only session. */
class Puppet {
  readonly rig = new Rig()
  readonly node: RigNode
  readonly heard: Message[] = []
  closedWith: string | null = null
  isReading = true
  handler!: NetworkHandler
  readonly session: Session

  constructor (options: NodeOptions = {}) {
    const unused = (): never => { throw new Error('not used') }
    this.node = this.rig.add('a', {
      ...options,
      network: () => ({
        start: handler => { this.handler = handler }, dial () {}, undial: unused, createServer: unused, listen: unused, close: async () => {}
      })
    })
    let base = null as typeof NO_BASE | null
    this.session = {
      peer: { ...this.handler.identify(), id: 'f'.repeat(32) },
      address: null,
      outbound: false,
      version: 1,
      partial: 0,
      send: frame => {
        const messages = base === null ? [] : decodeFrame(frame, base)
        base = messages.reduce(baseAfter, base ?? NO_BASE)
        this.heard.push(...messages)
        return this.isReading
      },
      close: code => { this.closedWith ??= code }
    }
    this.handler.onSession(this.session)
  }

  get types (): string[] { return this.heard.map(({ type }) => type) }

  async raw (frame: Uint8Array): Promise<void> {
    this.handler.onFrame(this.session, frame)
    await this.rig.pass(50)
  }

  async hello (): Promise<this> {
    await this.raw(encodeHello({ site: 'puppet', direction: 'both' }))
    return this
  }

  async say (...messages: Message[]): Promise<void> { await this.raw(encodeFrame(messages, NO_BASE)) }
}

const vector = new Map([['1'.repeat(16), 1]])
const header: Header = {
  id: '2'.repeat(16), name: 'test', range: [new Uint8Array(0), new Uint8Array(0)], schema: 1, site: 'puppet', since: EMPTY, vector, horizon: EMPTY
}
const have: Message = { type: 'have', vector }
const want: Message = { type: 'want', request: 1, resume: null }
const piece: Message = { type: 'piece', isLast: true, bytes: Uint8Array.of(0, 1) }

function delta (request = 1, bytes = encodeHeader(header, { vector, horizon: EMPTY })): Message {
  return { type: 'delta', request, header: bytes }
}

test('stream: a frame against the protocol ends the session, and changes nothing', { timeout }, async (t) => {
  const large: Message = { type: 'piece', isLast: false, bytes: new Uint8Array(MIB) }
  const whole = encodeFrame([have, delta(), piece], NO_BASE)
  for (const [what, frame] of Object.entries({
    'an unknown message': Uint8Array.of(200),
    'a torn one': whole.subarray(0, -1),
    'too many': encodeFrame(Array.from({ length: 9 }, () => have), NO_BASE),
    'a delta that was not asked for': encodeFrame([have, delta(2), piece], NO_BASE),
    'two deltas for one request': encodeFrame([have, delta(), delta(), piece], NO_BASE),
    'more than the window': encodeFrame([have, delta(), large, large, large, large, large], NO_BASE),
    'a receipt for nothing': encodeFrame([{ type: 'stored' }], NO_BASE),
    'an answer to no sync': encodeFrame([{ type: 'synced', round: 1 }], NO_BASE)
  })) {
    const puppet = await new Puppet().hello()
    await puppet.raw(frame)
    await puppet.raw(whole)
    const { node } = puppet
    t.deepEqual([puppet.closedWith, codesOf(node), node.replica.receipts, node.courier.links], [codes.protocol, [codes.protocol], [], []], what)
  }
  const puppet = await new Puppet().hello()
  await puppet.raw(whole)
  t.deepEqual([puppet.closedWith, puppet.node.replica.receipts], [null, ['applied']], 'a sound one')
})

test('stream: a damaged or newer header is refused, and the session goes on', { timeout }, async (t) => {
  const newer = encodeHeader(header)
  newer[0] = FORMAT + 1
  new DataView(newer.buffer).setUint32(newer.length - 4, crc32c(newer.subarray(0, -4)))
  for (const [code, bytes] of [
    [codes.exchangeDamaged, encodeHeader(header).map((byte, i) => i === 5 ? ~byte : byte)],
    [codes.upgrade, newer],
    [codes.tooLarge, new Uint8Array(25 * MIB)]
  ] as const) {
    const puppet = await new Puppet().hello()
    await puppet.say(have, delta(1, bytes), piece)
    t.deepEqual([codesOf(puppet.node), puppet.node.replica.receipts], [[code], []])
    t.ok(puppet.heard.some(message => message.type === 'failed' && message.code === code), 'the sender is told')
    await puppet.rig.pass(1000)
    await puppet.say(delta(2), piece)
    t.deepEqual([puppet.node.replica.receipts, puppet.types.includes('recovered')], [['applied'], true])
  }
})

test('stream: a site that speaks only a later version is reported, and not listened to', { timeout }, async (t) => {
  const puppet = new Puppet()
  await puppet.raw(encodeHello({ site: 'puppet', direction: 'both' }, { min: 3, max: 4 }))
  await puppet.say(have, delta(), piece)
  const { node, rig } = puppet
  t.deepEqual([codesOf(node), node.replica.receipts, puppet.closedWith], [[codes.upgrade], [], null])
  t.equal(await rig.flush(node), codes.upgrade)
})

test('stream: a site enforces its own direction', { timeout }, async (t) => {
  const pulling = await new Puppet({ direction: 'pull' }).hello()
  pulling.node.replica.write()
  await pulling.say(have, want)
  t.deepEqual([pulling.types.includes('delta'), pulling.node.replica.calls.export], [false, 0])

  const pushing = await new Puppet({ direction: 'push' }).hello()
  await pushing.say(have, delta(), piece)
  t.deepEqual([pushing.types.includes('want'), pushing.closedWith, pushing.node.replica.receipts], [false, codes.protocol, []])
})

test('stream: a delta is not resumed beyond what was read of it', { timeout }, async (t) => {
  const puppet = await new Puppet().hello()
  const { replica } = puppet.node
  replica.shape = { pieces: 5, bytes: 10 }
  replica.write()
  await puppet.say(want)
  const [first] = replica.open
  await puppet.say({ type: 'stop', mayResume: true }, { type: 'want', request: 2, resume: { id: first?.header.id ?? '', pieces: 2 } })
  t.deepEqual(puppet.heard.flatMap(message => message.type === 'piece' ? [message.bytes[0]] : []), [0, 0])
  t.deepEqual([replica.open.size, [...replica.open][0] === first, puppet.node.errors], [1, false, []])
})

test('stream: a peer that does not read gets no more pieces, and is dropped if it keeps asking', { timeout }, async (t) => {
  const puppet = await new Puppet().hello()
  puppet.node.replica.shape = { pieces: 5, bytes: 10 }
  puppet.node.replica.write()
  puppet.isReading = false
  await puppet.say(want)
  await puppet.say({ type: 'stored' })
  t.equal(puppet.node.replica.calls.piece, 1)

  for (let round = 1; round <= fixedLimits.unreadMessages.value + 1; round++) await puppet.say({ type: 'sync', round })
  t.equal(puppet.closedWith, codes.queueFull)
})

test('stream: beyond the limit of sessions, only its own peers get one', { timeout }, async (t) => {
  const { handler, session, node, rig } = new Puppet({ dials: ['b'] })
  const peer = (n: number): Session['peer'] => ({ ...session.peer, id: n.toString(16).padStart(32, '0') })
  for (let n = 1; n < fixedLimits.exchangeSessions.value; n++) {
    if (handler.judge(peer(n)) === null) handler.onSession({ ...session, peer: peer(n), send: () => true })
  }
  t.equal(node.courier.links.filter(({ connected }) => connected).length, fixedLimits.exchangeSessions.value)
  t.deepEqual([handler.judge(peer(0)), handler.judge(peer(1))], [codes.queueFull, null])
  handler.onResolve({ host: 'b', port: 1 }, peer(0).id)
  t.equal(handler.judge(peer(0)), null)
  t.equal(await rig.outcome(node.courier.close()), 'done')
})
