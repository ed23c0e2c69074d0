/** Connections that outlast the program's term, or its end of them. */
import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { End, front, program, routeTo } from '../../../support/program/forwarding.ts'
import { eventually } from '../../../support/toolkit.ts'

const timeout = 120_000

test('a caller that pauses beyond the end of the term gets all that the program has sent, and its end', { timeout }, async t => {
  const [{ forwarder, port }, served] = [await front(t), await program(t)]
  forwarder.setRoute(routeTo('one', served.port))
  const socket = connect(port, '127.0.0.1').pause()
  const reply = randomBytes(2 ** 25)
  ;(await eventually(() => served.ends[0])).socket.end(reply)
  forwarder.setRoute(null)
  await delay(4500)
  const caller = new End(socket.resume())
  t.same([await caller.outcome, caller.bytes.equals(reply)], ['end', true])
})

test('a caller that never closes its end loses its place once the program has closed, but not at a half-close', { timeout }, async t => {
  const [{ forwarder, call }, { port, ends }] = [await front(t, { callersMax: 2 }), await program(t, ({ socket }) => socket.end('reply'))]
  forwarder.setRoute(routeTo('one', port))
  const halfClosed = call()
  await halfClosed.outcome
  await call().outcome
  t.is(await call().outcome, 'ECONNRESET')
  // The kernel resets a closed connection at its first keep-alive after a minute.
  ends[1]?.socket.resetAndDestroy()
  await eventually(async () => await call().outcome === 'end' || delay(200, false), timeout)
  halfClosed.socket.write('more')
  t.is(await eventually(() => ends[0]?.text), 'more')
})
