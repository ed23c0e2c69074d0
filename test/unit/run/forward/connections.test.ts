/** What one connection keeps through the forwarder, and which callers are held. */
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import { listeningOn } from '../../../../lib/run/forward/listeners.ts'
import { ForwardingThread } from '../../../../lib/run/forward/thread.ts'
import type { Front } from '../../../support/program/forwarding.ts'
import { End, front, program, routeTo } from '../../../support/program/forwarding.ts'
import { defer, eventually } from '../../../support/toolkit.ts'

const timeout = 120_000
const hasIPv6 = Object.values(networkInterfaces()).flat().some(one => one?.address === '::1')

const echo = ({ socket }: End): void => { socket.pipe(socket) }
const refusals = ({ reports }: Front): string[] =>
  reports.flatMap(report => report.type === 'refused' ? Array(report.count).fill(report.reason) : []).sort()

/** The forwarder has accepted all earlier callers once it has answered this one. */
async function untilAccepted ({ call }: Front): Promise<void> {
  const last = call()
  last.socket.end()
  await last.outcome
}

test('each side can half-close, and still gets the rest of the other', { timeout }, async t => {
  const [{ forwarder, call }, { port, ends }] = [await front(t), await program(t)]
  forwarder.setRoute(routeTo('one', port))
  for (const first of ['caller', 'program']) {
    const caller = call()
    if (first === 'caller') caller.socket.end('first')
    const served = await eventually(() => ends.shift())
    const [closer, other] = first === 'caller' ? [caller, served] : [served, caller]
    if (first === 'program') served.socket.end('first')
    t.same([await other.outcome, other.text], ['end', 'first'])
    other.socket.end('second')
    t.same([await closer.outcome, closer.text], ['end', 'second'])
  }
})

test('a reset stays a reset, also if it arrives together with data', { timeout }, async t => {
  const [{ forwarder, call }, { port, ends }] = [await front(t), await program(t)]
  forwarder.setRoute(routeTo('one', port))
  for (const side of ['caller', 'program']) {
    const caller = call()
    caller.socket.write('request')
    const served = await eventually(() => ends[0]?.text === 'request' && ends.shift())
    const [failing, other] = side === 'caller' ? [caller, served] : [served, caller]
    failing.socket.write('a part')
    failing.socket.resetAndDestroy()
    // This end's own libuv may take the reset for an end too. A write tells them apart.
    const outcome = await other.outcome
    const error = outcome === 'end' ? await new Promise(resolve => other.socket.write('', resolve)) : outcome
    t.ok(error, `the reset of the ${side}`)
  }
})

test('a caller that does not read stops the program, and then gets everything', { timeout }, async t => {
  const [{ forwarder, port }, served] = [await front(t), await program(t)]
  forwarder.setRoute(routeTo('one', served.port))
  const caller = connect(port, '127.0.0.1').pause()
  const { socket } = await eventually(() => served.ends[0])
  const [sent, received] = [createHash('sha1'), createHash('sha1')]
  const nextPiece = (): Buffer => {
    const piece = randomBytes(2 ** 20)
    sent.update(piece)
    return piece
  }
  let pieces = 0
  while (++pieces < 200 && (socket.write(nextPiece()) || await Promise.race([once(socket, 'drain'), delay(200, false)]))) continue
  t.ok(pieces < 200, `the program has stalled after ${pieces} MiB`)
  socket.end()
  for await (const chunk of caller) received.update(chunk)
  t.is(received.digest('hex'), sent.digest('hex'))
})

test('a held caller that has closed, half-closed or sent 64 KiB is never delivered', { timeout }, async t => {
  const [held, { port, ends }] = [await front(t), await program(t, echo)]
  const [closed, halfClosed, large, patient] = [held.call(), held.call(), held.call(), held.call()]
  closed.socket.write('closed', () => closed.socket.destroy())
  halfClosed.socket.end('half-closed')
  large.socket.write(Buffer.alloc(2 ** 16))
  patient.socket.write(Buffer.alloc(2 ** 16 - 1))
  t.same([await halfClosed.outcome, await large.outcome], ['ECONNRESET', 'ECONNRESET'])
  await eventually(() => refusals(held).length === 3)
  held.forwarder.setRoute(routeTo('one', port))
  await eventually(() => patient.bytes.length === 2 ** 16 - 1)
  t.same([ends.length, refusals(held)], [1, ['ended', 'ended', 'large']])
})

test('many held callers all reach the program, and one beyond the limit is reset', { timeout }, async t => {
  const callersMax = 300
  const [held, [port = 0]] = [await front(t, { callersMax }), await freePorts(1)]
  held.forwarder.setRoute(routeTo('one', port))
  const callers = Array.from({ length: callersMax }, () => held.call())
  for (const [i, { socket }] of callers.entries()) await new Promise(resolve => socket.write(`caller ${i}`, resolve))
  t.is(await held.call().outcome, 'ECONNRESET')
  const { ends } = await program(t, echo, port)
  await eventually(() => callers.every(({ text }, i) => text === `caller ${i}`))
  t.is(ends.length, callersMax)

  for (const [i, { socket }] of callers.entries()) i % 2 === 0 ? socket.end() : socket.resetAndDestroy()
  await eventually(() => ends.every(({ socket }) => socket.destroyed))
  await Promise.all(callers.map(({ outcome }) => outcome))
  const next = Array.from({ length: callersMax }, () => held.call())
  for (const { socket } of next) socket.write('next')
  await eventually(() => next.every(({ text }) => text === 'next'))
  t.pass('each has given its room back')
})

test('a connection that an ending program resets is led to the next one only if no byte has passed', { timeout }, async t => {
  const [{ forwarder, call }, old, next] = [await front(t), await program(t), await program(t, ({ socket }) => socket.end('hello'))]
  forwarder.setRoute(routeTo('old', old.port))
  const [silent, speaking] = [call(), call()]
  speaking.socket.write('request')
  await eventually(() => old.ends.length === 2 && old.ends.some(({ text }) => text !== ''))
  forwarder.setRoute(routeTo('next', next.port))
  for (const { socket } of old.ends) socket.resetAndDestroy()
  t.same([await silent.outcome, silent.text, await speaking.outcome, next.ends.length], ['end', 'hello', 'ECONNRESET', 1])
})

test("a frozen program's connections are reset after its term, and the next term's stay", { timeout }, async t => {
  const [{ forwarder, call }, frozen, next] = [await front(t), await program(t), await program(t, echo)]
  forwarder.setRoute(routeTo('frozen', frozen.port))
  const old = call()
  old.socket.write('request')
  await eventually(() => frozen.ends[0]?.text)
  forwarder.setRoute(routeTo('next', next.port))
  const current = call()
  t.is(await old.outcome, 'ECONNRESET')
  current.socket.end('still open')
  t.same([await current.outcome, current.text, next.ends.length], ['end', 'still open', 1])
})

test('after the ports have closed, a held caller still reaches the program', { timeout }, async t => {
  const [held, { port }] = [await front(t), await program(t, ({ socket }) => socket.end('hello'))]
  const caller = held.call()
  await untilAccepted(held)
  held.forwarder.refuse()
  t.is(await held.call().outcome, 'ECONNREFUSED')
  held.forwarder.setRoute(routeTo('one', port))
  t.same([await caller.outcome, caller.text], ['end', 'hello'])
})

test('a caller on loopback reaches a program on the loopback address of either family', { timeout }, async t => {
  if (!hasIPv6) return t.comment('This machine has no IPv6')
  const { forwarder, call } = await front(t, { host: '::' })
  for (const host of ['127.0.0.1', '::1']) {
    forwarder.setRoute(routeTo(host, (await program(t, ({ socket }) => socket.end(host), 0, host)).port))
    const callers = [call('127.0.0.1'), call('::1')]
    await Promise.all(callers.map(({ outcome }) => outcome))
    t.same(callers.map(({ text }) => text), [host, host])
  }
})

test("Linux's tables tell where a port listens", { timeout }, async t => {
  const expected = { '127.0.0.1': 'loopback', '0.0.0.0': 'open', ...hasIPv6 && { '::1': 'loopback', '::ffff:127.0.0.1': 'loopback', '::': 'open' } }
  const ports = await Promise.all(Object.keys(expected).map(async host => (await program(t, () => {}, 0, host)).port))
  const closed = await program(t)
  const caller = connect(closed.port, '127.0.0.1')
  defer(t, () => caller.destroy())
  await eventually(() => closed.ends.length)
  closed.server.close()
  t.same(await listeningOn([...ports, closed.port]), process.platform === 'linux' ? [...Object.values(expected), 'closed'] : null)
})

test('the thread forwards, names a port that is in use, and resets its callers when it closes', { timeout }, async t => {
  const [[port = 0], served] = [await freePorts(1), await program(t, echo)]
  const forwards = [{ host: '127.0.0.1', port, target: served.port }]
  const thread = await ForwardingThread.start(forwards)
  defer(t, () => thread.close())
  thread.post({ route: routeTo('one', served.port) })
  const caller = new End(connect(port, '127.0.0.1'))
  caller.socket.write('hello')
  await eventually(() => caller.text === 'hello')
  const error = await ForwardingThread.start(forwards).catch(error => error)
  t.same([error.code, error.message.includes(`127.0.0.1:${port} (EADDRINUSE)`)], ['LEVEL_PROGRAM_SETUP', true])
  await thread.close()
  t.is(await caller.outcome, 'ECONNRESET')
})
