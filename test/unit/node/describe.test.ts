import test from 'tape'
import type { Core } from '../../../lib/core/core.ts'
import type { BootstrapStatus } from '../../../lib/core/views/founders.ts'
import { describeDelay, describeWaiting } from '../../../lib/node/describe.ts'
import type { PeerStatusSource } from '../../../lib/node/describe.ts'
import { joiningOf, liveOf, viewOf } from '../../support/core-parts.ts'

const timeout = 30_000

/** `reached`: whom those that are connected reach. */
function agreementOf (waitingFor = '', beginning: BootstrapStatus | null = null, reached = ''): unknown {
  return { waitingFor, founders: { beginning }, statusOf: () => ({ connected: [...reached] }) }
}

/** A member of a cluster of three, with whatever is different. */
function coreOf (different: Partial<Record<keyof Core, unknown>>): Core {
  const view = viewOf()
  const views = { installedView: view, knownView: view, joining: null, founding: null, agreement: agreementOf() }
  const log = { end: 10, heldBy: () => 10, slowness: { causeOf: () => null }, longRoundTrips: [] }
  const core = { self: 'a', observes: false, connected: ['b', 'c'], ready: true, leads: true, memberAhead: null, ...views, ...log }
  return { ...core, ...different } as unknown as Core
}

const others: PeerStatusSource = { missing: [], silent: [], labelOf: id => id.toUpperCase() }

test('a node that joins says where nobody is left to let it in', { timeout }, async (t) => {
  const waiting = (connected: string, members = ['a', 'b', 'c'], reached = ''): string => describeWaiting(coreOf({
    self: 'd',
    installedView: null,
    knownView: viewOf({ members }),
    joining: joiningOf(),
    connected: [...connected],
    agreement: agreementOf('joining the cluster', null, reached)
  }), null, others)
  t.equal(waiting('ab'), 'joining the cluster')
  t.match(waiting('ae'), /no majority is connected.*recover\(\)/)
  t.match(waiting('a', ['a', 'b']), /recover\(\)/)
  for (const connected of ['a', 'ab']) t.match(waiting(connected, ['a', 'b', 'c'], 'bc'), /^joining the cluster, without a way to .*C, which others reach: the option 'host'/)
})

test('a node that is not ready always says why', { timeout }, async (t) => {
  const waiting = (core: Core | null, different: Partial<PeerStatusSource> = {}): string => describeWaiting(core, null, { ...others, ...different })
  t.equal(waiting(coreOf({})), '')
  t.equal(waiting(null), 'it is still opening')
  t.equal(waiting(coreOf({}), { silent: ['b', 'd'] }), 'no answer from B', 'who is no member does not matter')
  const core = coreOf({ ready: false })
  t.equal(waiting(core), 'the members are agreeing on who takes part')
  t.equal(waiting(core, { missing: ['host:1 (gone)'] }), 'not connected: host:1 (gone)')
  t.equal(waiting(coreOf({ ready: false, agreement: agreementOf('waiting') }), { missing: ['host:1', 'host:2'] }), 'waiting: host:1, host:2')
  t.match(waiting(coreOf({ ready: false, connected: [], agreement: agreementOf('waiting') })), /1 of 3 are there, and 2 are needed; away: B, C/)
  const installedView = viewOf({ live: liveOf('ab') })
  t.match(waiting(coreOf({ ready: false, installedView, minConsensus: 2 })), /needs all other members, and these are away: C/)
})

test('founders say whether they will begin without the others', { timeout }, async (t) => {
  const waiting = (different: Partial<BootstrapStatus>): string => {
    const agreement = agreementOf('waiting', { there: 2, listed: 3, needed: 2, hasData: false, leftMs: 6001, ...different })
    return describeWaiting(coreOf({ installedView: null, knownView: null, ready: false, agreement }), 1, { ...others, missing: ['c:1'] })
  }
  t.equal(waiting({}), '2 of 3 listed nodes are there; beginning without c:1 in 7 s')
  t.equal(waiting({ needed: 3 }), '2 of 3 listed nodes are there, and 3 can begin without the others: c:1')
  t.equal(waiting({ hasData: true }), 'waiting for all listed nodes: founders hold data (not there: c:1)')
  t.equal(waiting({ leftMs: 0 }), 'waiting: c:1', 'something else is in the way')
})

test('a write that takes too long says who holds it up', { timeout }, async (t) => {
  const delay = (core: Core | null, waitingFor = ''): string => describeDelay(core, waitingFor, others)
  t.equal(delay(coreOf({}), 'waiting'), 'waiting')
  t.equal(delay(coreOf({ self: 'b', leads: false })), 'no decision from the coordinator, A')
  t.equal(delay(coreOf({ heldBy: (id: string) => id === 'b' ? 9 : 10 })), 'no acknowledgement from B')
  t.equal(delay(coreOf({})), '')
  t.equal(delay(null), '')
})
