import tape from 'tape'
import type { Message } from '../../../lib/core/model/messages.ts'
import { OriginTable } from '../../../lib/core/model/origins.ts'
import { Owners } from '../../../lib/core/commit/owners.ts'
import { Ownership } from '../../../lib/core/origin/ownership.ts'
import { ReceivedSilenceReport } from '../../../lib/core/commit/silence-reports.ts'
import { MessageRouter } from '../../../lib/core/message-router.ts'
import { PartHost, playedBy } from './part-host.ts'

const timeout = 30_000

tape('an owner that hardly ticks renews its session with what it hears', { timeout }, async (t) => {
  const sent: Message[] = []
  const host = Object.assign(new PartHost(), { send: (_: string, message: Message) => { sent.push(message) } })
  const ownership = new Ownership(host)
  ownership.onOrigin(7)
  ownership.connect('b', 1)
  ownership.begin(10_000)
  t.equal(sent.length, 1)
  for (host.now = 100; host.now <= 10_000; host.now += 100) ownership.onInput()
  t.equal(sent.length, 11, 'once a second')
  ownership.resign()
  const { length } = sent
  for (host.now = 10_100; host.now <= 20_000; host.now += 100) ownership.onInput()
  t.equal(sent.length, length, 'one that gives up its keys answers no answer')
})

tape('a coordinator forgets those whose end is in the log', { timeout }, async (t) => {
  const owners = new Owners(0)
  const table = new OriginTable(10)
  table.take(1, { kind: 'register', node: 'a', start: 1 })
  table.take(2, { kind: 'write', origin: 1, number: 1, body: new Uint8Array(), sessionMs: 1000 })
  owners.end(1)
  owners.expired(table, 0)
  t.ok(owners.isEnding(1))
  table.take(3, { kind: 'end', origin: 1 })
  owners.expired(table, 0)
  t.notOk(owners.isEnding(1))
})

tape('a coordinator that goes on in the next view goes on counting', { timeout }, async (t) => {
  const table = new OriginTable(10)
  for (const [i, node] of ['a', 'b'].entries()) {
    table.take(2 * i + 1, { kind: 'register', node, start: 1 })
    table.take(2 * i + 2, { kind: 'write', origin: 2 * i + 1, number: 1, body: new Uint8Array(), sessionMs: 1000 })
  }
  const first = new Owners(0)
  first.onHeard(1, 900)
  first.pause(1000)
  const next = first.resume(3000)
  t.deepEqual([3040, 3060, 3940, 3960].map(now => next.expired(table, now)), [[], [3], [3], [1, 3]], 'without the time in between')
})

tape('a report of silent owners counts for its own epoch, and is not noted after a later promise', { timeout }, async (t) => {
  const sent: Message[] = []
  const host = Object.assign(new PartHost(), { awake: 5000, send: (_: string, message: Message) => { sent.push(message) } })
  const silences = new ReceivedSilenceReport(host)
  const viewState = { knownView: { epoch: 4, coordinator: 'b', members: ['a', 'b', 'c'] }, vow: { epoch: 4 } }
  const delivery = new MessageRouter(host, playedBy({ onHeard () {}, endSilence () {}, isObserver: () => false }, { viewState, role: { silences } }))
  delivery.route('b', { type: 'silent', epoch: 4, number: 1, owners: [{ origin: 7, ms: 3000 }] })
  delivery.route('c', { type: 'silent', epoch: 4, number: 2, owners: [] })
  viewState.vow.epoch = 5
  delivery.route('b', { type: 'silent', epoch: 4, number: 2, owners: [] })
  t.deepEqual(sent, [{ type: 'noted', epoch: 4, number: 1 }])
  t.deepEqual(silences.of(4), [[7, 2000]])
  t.deepEqual(silences.of(5), [], 'somebody may have led in between')
})
