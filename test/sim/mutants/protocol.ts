/** The bugs of `test/model/bugs.ts`, planted in the real code. */
import type { BugName } from '../../model/bugs.ts'
import type { Edit, Mutant } from './index.ts'

const inFile = (file: string) => (find: string, replace: string): Edit => ({ file: `lib/core/${file}.ts`, find, replace })
const acceptor = inFile('views/acceptor')
const catchUp = inFile('catch-up/catch-up')
const heartbeats = inFile('members/heartbeats')
const initiative = inFile('views/view-change-trigger')
const membership = inFile('views/membership')
const ownViews = inFile('members/view-state')
const participant = inFile('commit/participant')
const proposer = inFile('views/proposer')
const role = inFile('views/role')
const standing = inFile('catch-up/eligibility')
const succession = inFile('views/next-view')

const isChosen = 'isQuorum([...proposal.accepted], view, false)'
const asksAtOnce = proposer('if (!isQuorum(old, view, false)) proposal.last = old', '')

/**
 * The model must report that a storm of view changes breaks this rule. `from` is the first seed that is tried.
 * Several edits remove a rule that the code checks in several places.
 */
function breaks (rule: string, from: number, edit: Edit, ...others: Edit[]): Omit<Mutant, 'name'> {
  return { ...edit, with: others, test: 'test/sim/model.test.ts', failure: `the rule ${rule}.`, from }
}

/** A text is the name of a bug in another list. The steps of those models are not checked, but their results are. */
const coreBugs: Record<BugName, Omit<Mutant, 'name'> | string> = {
  'promise-once': breaks('promise-once', 10,
    acceptor('message.epoch > vow.epoch &&', 'message.epoch >= vow.epoch &&'),
    role('vow.epoch > viewState.vow.epoch', 'vow.epoch >= viewState.vow.epoch')),
  'accept-promised': breaks('accept-promised', 44,
    acceptor('if (vow.epoch !== view.epoch || vow.to !== from) return\n    // A founder', '// A founder')),
  'majority-promises': breaks('majority-promises', 6,
    succession('!isQuorum(promised, previous, isChosen)', 'false'),
    asksAtOnce,
    succession('< majority(next.members)', '< 1'),
    initiative('if (!knownView.leaseFree) return this.#isQuorum(knownView, reachable)', 'if (!knownView.leaseFree) return true')),
  'newest-predecessor': breaks('derive-since', 23,
    succession('accepted.epoch > (newest?.epoch ?? 0)', 'accepted.epoch < (newest?.epoch ?? Infinity)')),
  'open-chosen': breaks('open-chosen', 1, proposer(isChosen, 'true')),
  'before-promises': breaks('before-promises', 12,
    succession('isQuorum(promised, previous, isChosen)', 'isQuorum(promised, previous, true)'),
    asksAtOnce,
    initiative('isQuorum(ids, knownView, true) &&', 'isQuorum(ids, this.#proposer.accepted ?? knownView, true) &&'),
    initiative('isQuorum(ids, this.#proposer.accepted, false)', 'true')),
  'change-from-chosen': breaks('change-from-chosen', 2,
    succession('change !== null && isChosen && previous.epoch === change.of ? change : null', 'change'),
    initiative('if (isLeaderless && !knownView.leaseFree) return null', ''),
    membership('const { leads, stable } = this.#role', 'const leads = this.#role.leads || isLeaderless, stable = this.#role.stable || isLeaderless')),
  'known-is-chosen': breaks('known-is-chosen', 6, ownViews('known: this.knownView?.epoch', 'known: this.newestAccepted?.epoch')),
  'inherit-before': breaks('derive-before', 6, succession('isChosen ? previous.members : previous.before', 'previous.members')),
  'old-majority-accepts': breaks('open-chosen', 2, proposer(isChosen, 'isQuorum([...proposal.accepted], view, true)')),
  'new-majority-accepts': breaks('open-chosen', 2,
    proposer(isChosen, 'isQuorum([...proposal.accepted], { ...view, members: view.before }, true)')),

  'since-unbroken': breaks('derive-since', 1, succession('liveSince(previous, id) as number : epoch', 'liveSince(previous, id) as number : 1')),
  'survivor-installed': breaks('derive-since', 3, succession(' && installed >= from', '')),
  'survivor-leads': breaks('survivor-leads', 1, succession('best(survivors, ', 'best(eligible, ')),
  'all-without-survivor': breaks('all-without-survivor', 11,
    succession('havePromised(promises, previous.members, []) &&', ''),
    initiative('!all &&\n      !reachable.some(', 'false &&\n      !reachable.some('),
    initiative('if (!all && !isLive(knownView, self)) return', '')),
  'open-once': breaks('open-once', 1,
    initiative('if (coordinatorStart !== start) return true', `if (coordinatorStart !== start) {
      if (promised === epoch && !leads) this.#role.open({ ...knownView, coordinatorStart: start }, 0)
      return promised > epoch
    }`)),
  'cut-exactly': breaks('cut-exactly', 1,
    inFile('commit/coordinator')('this.#log.tail.common(outline)', 'Math.min(outline.base, this.#log.end)')),
  'cut-first': breaks('cut-first', 11, participant('if (message.common < end) this.#log.cut(message.common)', '')),
  'install-at-open-end': breaks('install-at-open-end', 1, participant('this.#openEnd = message.openEnd', '')),
  'catch-up-excluded': breaks('catch-up-excluded', 1,
    ownViews('this.knownView !== null && !isLive(this.knownView, this.#host.self) &&', 'this.knownView !== null &&'),
    // The source's log is truncated.
    catchUp('if (fetched.truncated)', 'if (fetched.truncated || this.#installer.complete)')),
  'fetch-committed': breaks('fetch-committed', 1,
    inFile('catch-up/catch-up-source')('const { base, committed, tail } = this.#log', 'const { base, end: committed, tail } = this.#log')),

  'keep-promise': breaks('keep-promise', 2,
    role('    viewState.vow = vow\n    this.leave()\n', '    viewState.vow = vow\n    if (this.leads) this.leave()\n')),
  'vote-installed': breaks('vote-installed', 2, participant('installed: this.installed', 'installed: true')),
  'vote-durable': breaks('vote-durable', 1, participant('end: this.#durableEnd, ', 'end: this.#log.end, ')),
  'all-live-vote': breaks('all-live-vote', 1,
    inFile('commit/coordinator')('commitPoint(votes)', 'Math.min(this.#ownVote, votes.sort((a, b) => b - a)[votes.length >> 1])')),

  'read-leased': breaks('read-leased', 1, standing("(lease === 'free' || lease === 'valid')", "lease !== 'none'")),
  'read-unpromised': breaks('read-unpromised', 1,
    standing('vow.epoch !== view.epoch || ', ''),
    heartbeats('view === null || vow.epoch !== view.epoch || ', 'view === null || ')),
  'grant-unpromised': breaks('grant-unpromised', 1,
    heartbeats(' || epoch < this.#viewState.vow.epoch', ''),
    heartbeats('if (grant.epoch >= this.#viewState.vow.epoch) ', '')),
  'lease-from-request': breaks('read-leased', 13,
    heartbeats('this.leases.onGrant(from, sent, ', 'this.leases.onGrant(from, this.leases.ask(this.#host.now, this.#host.wall), ')),
  'release-stops-reads': breaks('read-leased', 1,
    heartbeats('SLACK_MS) this.#beat()', 'SLACK_MS) this.#beat(this.#host.now % 1000 < 200 ? 0 : this.#epoch)')),
  'report-after-restart': breaks('commit-after-wait', 2, inFile('members/leases')("add('', this.#unknownUntil)", '')),
  'commit-after-wait': breaks('commit-after-wait', 1, inFile('commit/coordinator')(' || this.#host.now < this.#waitUntil', '')),
  'end-wait-announced': breaks('end-wait-announced', 1,
    role('members.every(knowsView) && before.every(knowsView)', 'coordinator.view.live.every(({ id }) => knowsView(id))')),
  'announce-chosen': breaks('end-wait-announced', 2, role('?.view?.epoch ?? 0) >= epoch', '?.promised ?? 0) >= epoch')),
  'announce-stops-reads': breaks('read-leased', 2, role('if (view.epoch > vow.epoch) {', 'if (view.epoch > vow.epoch && vow.epoch === 0) {')),
  'lease-free-all-live': breaks('lease-free-all-live', 8,
    succession('strict && all && next.witnesses.length === 0 && live.length === next.members.length', 'true')),
  'leave-lease-free': breaks('leave-lease-free', 10,
    succession('previous?.leaseFree === true && mayBeOpen', 'false'),
    initiative('if (!knownView.leaseFree) return this.#isQuorum(', 'return this.#isQuorum(')),
  'open-unpromised': breaks('open-unpromised', 47,
    acceptor('if (vow.epoch !== view.epoch || vow.to !== from) return\n    if (view.coordinator', 'if (view.coordinator')),
  'change-stops-readers': breaks('change-stops-readers', 2,
    succession('previous.live.map(({ id }) => id),\n          forced', '[],\n          forced'),
    initiative('[...asked, ...added]', '[...asked.filter(id => id === self || members.includes(id)), ...added]')),
  'change-after-wait': breaks('change-after-wait', 12, role('      coordinator.waited &&\n', '')),

  'reveal-committed': 'apply before the commit',
  'wait-for-pending': 'a range read that does not wait',
  'index-after-call': 'learners: an index confirms the reads that were called after it was asked for',
  'index-applied': 'learners: a read does not wait for its index to be applied',
  'index-is-end': 'a read index is what is committed, and not the end of the log',
  'above-highest': 'forget the number of a submission',
  'settle-committed': 'resolve when the coordinator has the write',
  'vow-binds': 'two bootstraps: a founder that forgets to whom it is bound',
  'vow-is-void': {
    ...inFile('views/founders')('promised < vow.epoch ||\n      sameMembers(founding.vowed, vow.members)', 'promised < vow.epoch'),
    test: 'test/transcript/founding.test.ts'
  },
  'all-founders-vow': breaks('all-without-survivor', 1,
    succession('previous === null ? !all :', 'previous === null ? false :'),
    initiative('recovery: false },\n      members\n', 'recovery: false },\n      members.slice(0, -1)\n'))
}

/** Bugs that the models cannot express, because each splits what is one step there. */
const splitSteps: Record<string, Omit<Mutant, 'name'>> = {
  'PROMISE is sent before the promise is durable': breaks('promise-sent', 1,
    role('    this.#host.persist({ vow }, () => {', '    then()\n    this.#host.persist({ vow }, () => {')),
  'ACCEPTED is sent before the view is durable': breaks('accept-durable', 1,
    role('persist({ accepted: view }, then)', 'persist({ accepted: view })\n    then()')),
  'after ALIGN, ACK is sent before earlier appends are durable': {
    ...participant('this.#host.persist({}, settled)', 'settled()'),
    test: 'test/transcript/views.test.ts',
    failure: 'no vote runs ahead of the disk'
  },
  'a grant reaches the next start of its holder': {
    ...inFile('core')('heartbeats.onDown(peer)', ''),
    test: 'test/transcript/learners.test.ts',
    failure: 'ms back'
  }
}

export const protocolMutants: readonly Mutant[] = Object.entries({ ...coreBugs, ...splitSteps })
  .flatMap(([name, bug]) => typeof bug === 'string' ? [] : { name: `protocol: ${name}`, ...bug })

export function mutantNameOf (name: BugName): string {
  const bug = coreBugs[name]
  return typeof bug === 'string' ? bug : `protocol: ${name}`
}
