/** What a peer may have the coordinator hold: as much as an honest one can ever ask for, and no more. */
import tape from 'tape'
import { NUMBERS_AHEAD_MAX } from '../../../lib/core/model/constants.ts'
import type { Effect } from '../../../lib/core/model/effects.ts'
import { IdempotencyTable } from '../../../lib/core/model/idempotency.ts'
import { Owners } from '../../../lib/core/commit/owners.ts'
import { Sequencer } from '../../../lib/core/commit/sequencer.ts'
import { noLineage } from '../../../lib/core/model/lineage.ts'
import { LogTail } from '../../../lib/core/log/log-tail.ts'
import { OriginTable } from '../../../lib/core/model/origins.ts'
import { bytes } from '../../support/core-disk.ts'
import { viewOf } from '../../support/core-parts.ts'
import { PartHost, playedBy } from './part-host.ts'

const timeout = 30_000
const limits = { groupBytesMax: 1000, tailBytesMax: 1000, incomingMax: 10, incomingBytesMax: 5000, recentBytesMax: 2 ** 16, changedKeysMax: 1000, bodyBytesMax: 1000 }

/** A coordinator at which only things come in, from the one origin of b. */
class Inbox {
  readonly #effects: Effect[] = []
  readonly #intake: Sequencer

  constructor (more: Partial<typeof limits> = {}) {
    const host = Object.assign(new PartHost(), { tail: new LogTail(0, []), end: 0, emit: (effect: Effect) => { this.#effects.push(effect) }, isUp: () => true, isObserver: () => false })
    const table = new OriginTable(10, [[1, { node: 'b', start: 1, highest: 0, last: 1 }]])
    const basis = { table, keys: new IdempotencyTable(10), lineage: noLineage, seeded: true }
    this.#intake = new Sequencer(host, playedBy(host, { failureDetector: { slowness: { isLearner: () => false } } }), viewOf({ epoch: 2 }), basis, { ...limits, ...more }, '', new Owners(0))
  }

  /** Returns whether the peer stays. */
  submit (first: number, ...sizes: number[]): boolean {
    const writes = sizes.map(size => ({ body: new Uint8Array(size), kind: 'write' as const }))
    this.#intake.onSubmit('b', { type: 'submit', epoch: 2, origin: 1, first, writes })
    return this.#stays
  }

  withdraw (number: number): boolean {
    this.#intake.onWithdraw('b', 1, number)
    return this.#stays
  }

  /** These keys are to be deleted. */
  due (...keys: string[]): void {
    this.#intake.onDue(0, keys.map(bytes))
  }

  get #stays (): boolean {
    return !this.#effects.some(({ type }) => type === 'disconnect')
  }
}

tape('how far the numbers of an origin may run ahead', { timeout }, async (t) => {
  t.ok(new Inbox().submit(NUMBERS_AHEAD_MAX, 1))
  t.notOk(new Inbox().submit(NUMBERS_AHEAD_MAX + 1, 1))
  t.notOk(new Inbox().submit(NUMBERS_AHEAD_MAX, 1, 1), 'the last number counts')
  t.ok(new Inbox().withdraw(NUMBERS_AHEAD_MAX))
  t.notOk(new Inbox().withdraw(NUMBERS_AHEAD_MAX + 1))
})

tape('how large a body may be', { timeout }, async (t) => {
  t.ok(new Inbox().submit(1, limits.bodyBytesMax))
  t.notOk(new Inbox().submit(1, limits.bodyBytesMax + 1))
})

tape('how many submissions may wait for a position', { timeout }, async (t) => {
  const inbox = new Inbox()
  t.ok(inbox.submit(1, ...new Array<number>(limits.incomingMax).fill(1)))
  t.ok(inbox.submit(limits.incomingMax + 1, 1), 'and one message more')
  t.notOk(inbox.submit(limits.incomingMax + 2, 1))

  const withdrawn = new Inbox()
  for (let number = 1; number <= limits.incomingMax + 1; number++) t.ok(withdrawn.withdraw(number))
  t.notOk(withdrawn.withdraw(limits.incomingMax + 2))
})

tape('all that waits can be withdrawn at once', { timeout }, async (t) => {
  const count = 40_000
  const inbox = new Inbox({ incomingMax: count, incomingBytesMax: count })
  t.ok(inbox.submit(1, ...new Array<number>(count).fill(1)))
  const before = process.cpuUsage()
  for (let number = 1; number <= count; number++) inbox.withdraw(number)
  const { user } = process.cpuUsage(before)
  t.ok(inbox.withdraw(count), 'again')
  t.ok(user < 500_000, `${Math.round(user / 1000)} ms`)
})

tape('how many bytes may wait for a position', { timeout }, async (t) => {
  const inbox = new Inbox()
  for (let number = 1; number <= 5; number++) t.ok(inbox.submit(number, 1000))
  t.ok(inbox.submit(6, 1000), 'and one message more')
  t.notOk(inbox.submit(7, 1))
})

tape('keys whose time has come wait once, however often they are found', { timeout }, async (t) => {
  const inbox = new Inbox()
  for (let i = 0; i <= limits.incomingMax; i++) inbox.due('x', 'y')
  t.ok(inbox.submit(1, 1), 'there is room for others')
})
