import tape from 'tape'
import { EPOCHS_AHEAD_MAX } from '../../../lib/core/model/constants.ts'
import { EpochBound } from '../../../lib/core/views/epochs.ts'
import { noPromise } from '../../../lib/core/model/view.ts'
import { viewOf } from '../../support/core-parts.ts'

const timeout = 30_000
const vow = { epoch: 4, to: 'b', members: ['a', 'b', 'c'], cluster: 'k' }
const knownView = viewOf({ epoch: 4 })
/** What a member thinks that lacks nothing. */
const member = { self: 'a', awake: 0, vow, knownView }
const far = 4 + EPOCHS_AHEAD_MAX

tape('a member with a majority believes in no epoch that is too far ahead, whoever says so how often', { timeout }, async (t) => {
  const bound = new EpochBound()
  t.ok(bound.allows(far, member, ['b'], false))
  for (let awake = 0; awake < 3_600_000; awake += 100) {
    if (bound.allows(far + 1, { ...member, awake }, ['b'], false)) return t.fail(`after ${awake} ms`)
  }
  t.notOk(bound.isInDoubt, 'it is a lie')
})

tape('a node that is no member believes in any epoch', { timeout }, async (t) => {
  const fresh = { self: 'd', awake: 0, vow: noPromise, knownView: null }
  t.ok(new EpochBound().allows(2 ** 50, fresh, [], false))
  t.notOk(new EpochBound().allows(2 ** 50, fresh, [], true), 'but no founder can have got there')
  t.ok(new EpochBound().allows(2 ** 50, { ...fresh, vow, knownView }, ['a', 'b', 'c'], false), 'an observer')
})

tape('a member that was away for long believes it in steps', { timeout }, async (t) => {
  const bound = new EpochBound()
  t.notOk(bound.allows(far + 1, member, [], false))
  t.ok(bound.isInDoubt)
  t.equal(bound.proposalMax(vow), far + 2 * EPOCHS_AHEAD_MAX, 'and promises as much, and somewhat more')
  t.ok(bound.allows(far + 1, member, [], false))

  // Each a second apart, so that years of lies do not use the numbers up.
  for (let awake = 0; awake < 3_600_000; awake += 100) {
    if (bound.allows(2 ** 52, { ...member, awake }, [], false)) return t.fail(`after ${awake} ms`)
  }
  t.notOk(bound.allows(4 + 3602 * EPOCHS_AHEAD_MAX, { ...member, awake: 3_600_000 }, [], false))
  t.notOk(bound.allows(far + 1, { ...member, awake: 3_600_000 }, ['c'], false), 'until it has a majority again')
  t.ok(bound.allows(far + 1, { ...member, vow: { ...vow, epoch: 5 }, awake: 3_600_000 }, ['c'], false), 'which does not count where something newer was promised')
})
