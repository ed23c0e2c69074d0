import type { Mutant } from './index.ts'
import { slowMembers } from './focuses.ts'

const learner = 'lib/core/catch-up/learner.ts'
const role = 'lib/core/views/role.ts'
const demotion = 'lib/core/views/demotion.ts'
const initiative = 'lib/core/views/view-change-trigger.ts'
const progress = 'test/sim/slow-member-seeds.test.ts'
const moments = 'test/transcript/learners.test.ts'
const rules = 'test/unit/core/demotion.test.ts'
const slowLinks = 'test/sim/slow-link-seeds.test.ts'

/** Of demotions and learners. */
export const learnerMutants: readonly Mutant[] = [
  {
    name: 'slow member: one that was promoted far behind is waited for',
    file: 'lib/core/members/lag.ts',
    find: ', this.#lagIn(this.#wait, id) - GRACE_MS',
    replace: '',
    test: progress
  },
  {
    name: 'slow member: a coordinator that steps down waits for its own disk',
    file: initiative,
    find: 'id => !without.includes(id) && !barred.includes(id)',
    replace: 'id => id === self || (!without.includes(id) && !barred.includes(id))',
    test: moments
  },
  {
    name: 'slow member: the lease of a coordinator that steps down is not waited out',
    file: 'lib/core/views/proposer.ts',
    find: 'proposal.waitMs = result.waitMs',
    replace: 'proposal.waitMs = proposal.starts.has(this.#host.self) ? result.waitMs : 0',
    test: moments
  },
  {
    name: 'slow member: the next proposer keeps a coordinator that has stepped down',
    file: 'lib/core/views/acceptor.ts',
    find: 'without.includes(from)',
    replace: 'false',
    test: moments
  },
  {
    name: 'slow member: writes wait for the promise of a learner',
    file: initiative,
    find: 'askedFirst: isCommitting ?',
    replace: 'askedFirst: false ?',
    test: moments
  },
  {
    name: 'slow member: a failover waits for one that returns',
    file: initiative,
    find: '? staying : others',
    replace: '? others : others',
    test: moments
  },
  {
    name: 'slow member: one that sends large values is waited for',
    file: 'lib/core/members/lag.ts',
    find: 'isSending ? overdue',
    replace: 'isSending ? 0',
    test: progress
  },
  {
    name: 'learners: a demotion leaves no majority live',
    file: demotion,
    find: 'Math.max(majority(view.members), ',
    replace: 'Math.max(',
    test: rules
  },
  {
    name: 'learners: a demotion leaves too few live for minConsensus',
    file: demotion,
    find: 'minConsensusOf(id) + 1',
    replace: 'minConsensusOf(id)',
    test: rules
  },
  {
    name: 'learners: a demotion goes through although its replacement cannot be live',
    file: 'lib/core/views/next-view.ts',
    find: 'live.length < (input.liveMin ?? 0)',
    replace: 'false',
    test: rules
  },
  {
    name: 'learners: the wait for leases ends when one member knows the view',
    file: role,
    find: 'members.every(knowsView) && before.every(knowsView)',
    replace: 'members.filter(knowsView).length > coordinator.view.live.length',
    test: moments
  },
  {
    name: 'learners: the wait for leases ends when all know an earlier view',
    file: role,
    find: '?.view?.epoch ?? 0) >= epoch',
    replace: '?.view?.epoch ?? 0) >= epoch - 1',
    test: moments
  },
  {
    name: 'learners: the wait for leases ends early after recover()',
    file: role,
    find: 'this.#knowsLeaseHolders = ledLast > 0',
    replace: 'this.#knowsLeaseHolders = true',
    test: moments
  },
  {
    name: 'learners: a read does not wait for its index to be applied',
    file: learner,
    find: ' && applied >= first.position',
    replace: '',
    focus: slowMembers
  },
  {
    name: 'learners: an index confirms the reads that were called after it was asked for',
    file: learner,
    find: 'this.#answers.push({ number, position })',
    replace: 'this.#answers.push({ number: this.#lastRead, position })',
    test: moments
  },
  {
    name: 'learners: a late answer counts for the next question',
    file: learner,
    find: 'if (number !== this.#request?.number) return',
    replace: 'if (this.#request === null) return\n    number = this.#request.number',
    test: moments
  },
  {
    name: 'learners: all waiting reads are woken by the first index',
    file: 'lib/node/learner-reads.ts',
    find: 'number <= confirmed ? 0 : Infinity',
    replace: '0',
    focus: slowMembers
  },
  {
    name: 'learners: writes are submitted before the log is cut',
    file: learner,
    find: ' && log.tail.end.epoch === view.epoch',
    replace: '',
    test: moments
  },
  {
    name: 'learners: any fetched commit settles callers',
    file: 'lib/core/catch-up/catch-up.ts',
    find: 'this.#log.commit(through, this.#viewThatCommitted(through, from))',
    replace: 'this.#log.commit(through, this.#viewState.installedView)',
    test: moments
  },
  {
    name: 'learners: an entry of an earlier epoch counts as committed in the newest view',
    file: 'lib/core/catch-up/catch-up.ts',
    find: ' && entryEpoch === promised',
    replace: '',
    test: rules
  },
  {
    name: 'learners: a source that has promised a later epoch vouches for its view',
    file: 'lib/core/catch-up/catch-up.ts',
    find: 'view?.epoch === promised && entryEpoch === promised',
    replace: 'view?.epoch === entryEpoch',
    test: rules
  },
  {
    name: 'learners: a slow link does not keep a learner out',
    file: 'lib/core/members/slowness.ts',
    find: 'if (this.#hasSlowLink(id)) return true',
    replace: '',
    test: rules
  },
  {
    name: 'learners: only the first grant of a view measures the distance',
    file: 'lib/core/members/heartbeats.ts',
    find: ' && now - last.at < MEASURE_MS',
    replace: '',
    test: slowLinks
  },
  {
    name: 'learners: the distance of a live member excuses the slow link of another',
    file: 'lib/core/members/lag.ts',
    find: 'votes === this.#needed',
    replace: 'votes === this.#live.length',
    test: slowLinks
  }
]
