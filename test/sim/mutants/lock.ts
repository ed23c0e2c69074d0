import type { Mutant } from './index.ts'
import type { Focus } from '../harness/settings.ts'

/** Three nodes that want the same locks; one of them stands still, or is cut off, for longer than it owns anything. */
const competing: Focus = {
  locks: 2,
  nodes: 3,
  minConsensus: [1, 1, 1],
  durability: 'disk',
  brief: false,
  foundingData: false,
  queueMax: 100_000,
  driftMax: 0.024,
  writeTimeoutMs: 2000,
  failureTimeoutMs: 1000,
  delayMaxMs: 0.5,
  bandwidth: 100_000,
  syncMs: 0.1,
  faults: { pause: 0.03, isolate: 0.03 }
}

/** What looks like a lock, and is none; and mistakes in who owns what. */
export const lockMutants: readonly Mutant[] = [
  {
    name: 'a lock that whoever coordinates holds',
    file: 'lib/add-ons/lock/index.ts',
    find: '  const counts = callerCounts.get(replicator) ?? new Map<string, number>()\n',
    replace: "  const counts = new Map<string, number>()\n  const leads = (): boolean => (replicator.stats() as unknown as { isCoordinator: boolean }).isCoordinator\n  if (!leads()) return null\n  const controller = new AbortController()\n  replicator.on('change', () => { if (!leads()) controller.abort() })\n  if (counts.size === 0) return { token: performance.now(), signal: controller.signal, get held () { return leads() && !controller.signal.aborted }, release: async () => { controller.abort() } } as unknown as Lock\n",
    focus: { ...competing, locks: 1 }
  },
  {
    name: 'a hidden place that holds the lock while the old line has others',
    file: 'lib/add-ons/lock/ticket.ts',
    find: "line.isHidden ? await lastLegacyTicket(this.#replicator, tx, prefix) : 'none'",
    replace: "'none'",
    focus: competing
  },
  {
    name: 'a copy that hides from an owner that it has ended',
    file: 'lib/core/origin/submissions.ts',
    find: 'if (ended) return this.#onEnded()',
    replace: '',
    focus: { ...competing, locks: 1, goingBytes: 20_000, faults: { isolate: 0.05 } }
  },
  {
    name: 'an owner that counts for twice as long as the coordinator',
    file: 'lib/core/origin/ownership.ts',
    find: 'this.#sessionMs - 2 * slack - passed',
    replace: '2 * this.#sessionMs - passed',
    focus: { ...competing, faults: { isolate: 0.05 } }
  },
  {
    name: 'an owner that counts by the clock that stands still with it',
    file: 'lib/core/origin/ownership.ts',
    find: 'Math.max(now - this.#answered.now, wall - this.#answered.wall)',
    replace: 'now - this.#answered.now',
    focus: { ...competing, faults: { suspend: 0.05 } }
  },
  {
    name: 'a node that closes, and says so before whoever holds a lock there knows it',
    file: 'lib/node/node.ts',
    find: 'this.session.end(this.stopError)\n      this.input(',
    replace: 'this.input(',
    with: [{ file: 'lib/core/origin/ownership.ts', find: 'this.#answered === null || this.#resigns', replace: 'this.#answered === null' }],
    focus: {
      ...competing,
      nodes: 1,
      minConsensus: [0],
      observers: { count: 2, knows: 'all', own: false, wipes: 0, walls: 0, images: 0, partial: 0 },
      delayMaxMs: 300,
      faults: { close: 0.1 }
    }
  },
  {
    name: 'a new coordinator that has not heard of the owners yet, and takes them for lost',
    file: 'lib/core/commit/owners.ts',
    find: '?? this.#since',
    replace: '?? this.#since - 20_000',
    with: [{ file: 'lib/core/origin/ownership.ts', find: '    this.#epoch = epoch\n    this.#sendRenew()\n', replace: '    this.#epoch = epoch\n' }],
    focus: { ...competing, faults: { killCoordinator: 0.05 } }
  },
  {
    name: 'a coordinator that answers a silent owner before the members know that it is back',
    file: 'lib/core/commit/silence-reports.ts',
    find: 'if (returned === undefined) answer()\n    else returned.answer = answer',
    replace: 'answer()',
    test: 'test/sim/owners.test.ts'
  },
  {
    name: 'a member that still counts an owner as silent after it has come back',
    file: 'lib/core/commit/silence-reports.ts',
    find: 'this.#last = { report, at: this.#host.awake }',
    replace: 'if (report.owners.length > 0) this.#last = { report, at: this.#host.awake }',
    test: 'test/sim/owners.test.ts'
  },
  {
    name: 'a new coordinator that counts anew for an owner that was reported as silent',
    file: 'lib/core/views/role.ts',
    find: 'this.silences.of(predecessor)',
    replace: '[]',
    test: 'test/sim/owners.test.ts'
  },
  {
    name: 'a place in the line that nobody takes back',
    file: 'lib/add-ons/lock/ticket.ts',
    find: 'if (isThere) takeBack(',
    replace: 'if (!isThere) takeBack(',
    focus: { ...competing, writeTimeoutMs: 300, faults: { hangDisk: 0.2, cutLink: 0.2 } }
  },
  {
    name: 'a place in the line that is taken back only if it can be seen',
    file: 'lib/add-ons/lock/ticket.ts',
    find: 'await entrant.spot?.line.del(entrant.spot.key)',
    replace: 'const { spot } = entrant; if (spot !== null && await replicator.transaction(tx => spot.line.has(tx, spot.key))) await spot.line.del(spot.key)',
    focus: { ...competing, observers: { count: 2, knows: 'all', own: false, wipes: 0, walls: 0, images: 0, partial: 0 }, writeTimeoutMs: 300, faults: { hangDisk: 0.3, reset: 0.1 } }
  },
  {
    name: 'keys that are written while others are looked for are never found',
    file: 'lib/node/expiry-sweeper.ts',
    find: 'const { swept, appliedAge, applyCount } = this.#tracker',
    replace: 'const { swept, applyCount } = this.#tracker\n    const appliedAge = core.lineageApplied.stamp.age',
    test: 'test/unit/node/expiry-sweeper.test.ts',
    failure: 'no expired key is left'
  },
  {
    name: 'a clock of the log that runs ahead',
    file: 'lib/core/members/log-clock.ts',
    find: 'age: this.#stamp.age + passed }',
    replace: 'age: this.#stamp.age + passed * 1.5 }',
    focus: { ...competing, driftMax: 0, faults: { killCoordinator: 0.05 } }
  },
  {
    name: 'keys lose the time for which the machine of the coordinator was suspended',
    file: 'lib/core/members/log-clock.ts',
    find: 'age: age > this.#reportedAge ? age : this.#stamp.age + passed',
    replace: 'age: Math.max(age, this.#stamp.age + passed)',
    focus: { ...competing, driftMax: 0, faults: { suspend: 0.3, killCoordinator: 0.05 } }
  },
  {
    name: 'a fenced write that does not read its ticket',
    file: 'lib/add-ons/lock/fence.ts',
    find: 'if (!await line.has(tx, key)) return false',
    replace: '',
    test: 'test/unit/add-ons/lock/active.test.ts',
    failure: 'the late write is not stored'
  },
  {
    name: 'fenced writes in concurrent transactions',
    file: 'lib/add-ons/lock/fence.ts',
    find: 'if (!this.#isBusy) void this.#work()',
    replace: 'void this.#work()',
    test: 'test/unit/add-ons/lock/active.test.ts',
    failure: 'the commits are in call order'
  },
  {
    name: 'a term that outlasts a failed read',
    file: 'lib/add-ons/lock/fence.ts',
    find: '!invalidRead.has(codeOf(error))',
    replace: 'false',
    test: 'test/unit/add-ons/lock/active.test.ts',
    failure: 'the signal has aborted'
  },
  {
    name: 'a direct commit without the ticket in its read set',
    file: 'lib/add-ons/lock/direct-commit.ts',
    find: 'this.#reads.onKey(hiddenKey(\'locks\', ticket))',
    replace: '',
    test: 'test/unit/add-ons/lock/direct-commit.test.ts',
    failure: 'the late write is not stored'
  },
  {
    name: 'a direct commit that counts from after the previous commit',
    file: 'lib/add-ons/lock/direct-commit.ts',
    find: 'this.#since = before',
    replace: 'this.#since = this.#node.mark()',
    test: 'test/unit/add-ons/lock/direct-commit.test.ts',
    failure: 'the late write is not stored'
  },
  {
    name: 'a direct commit that counts from its own call',
    file: 'lib/add-ons/lock/direct-commit.ts',
    find: 'this.#submit(operations, since)',
    replace: 'this.#submit(operations, before)',
    test: 'test/unit/add-ons/lock/direct-commit.test.ts',
    failure: 'the late write is not stored'
  },
  {
    name: 'a direct commit that relies on a failed write',
    file: 'lib/add-ons/lock/direct-commit.ts',
    find: '    this.#since = null\n',
    replace: '    this.#since = before\n',
    test: 'test/unit/add-ons/lock/direct-commit.test.ts',
    failure: 'the late write is not stored'
  },
  {
    name: 'a direct commit that takes a conflict for success',
    file: 'lib/add-ons/lock/direct-commit.ts',
    find: 'codes.conflict) return false',
    replace: 'codes.conflict) return true',
    test: 'test/unit/add-ons/lock/direct-commit.test.ts',
    failure: 'the late write is refused'
  },
  {
    name: 'a fenced write that always reads its ticket',
    file: 'lib/add-ons/lock/direct-commit.ts',
    find: 'if (isActive) this.#since = before',
    replace: '',
    test: 'test/unit/add-ons/lock/direct-commit.test.ts',
    failure: 'one entry for each put'
  },
  {
    name: 'a term that a clock step ends',
    file: 'lib/add-ons/lock/clock-steps.ts',
    find: 'if (ms === 0) return lose()',
    replace: 'if (ms >= 0) return lose()',
    test: 'test/unit/add-ons/lock/active-faults.test.ts',
    failure: 'the term lasts'
  },
  {
    name: 'a term that outlasts its session by the monotonic clock',
    file: 'lib/core/origin/ownership.ts',
    find: ', this.remainingMs(now, this.#answered?.wall ?? 0))',
    replace: ')',
    test: 'test/unit/add-ons/lock/active-faults.test.ts',
    failure: 'the signal aborts in time'
  },
  {
    name: 'a standby that waits for a node that cannot restart',
    file: 'lib/add-ons/lock/standby.ts',
    find: ' && this.node?.hasFailedForGood === false',
    replace: '',
    test: 'test/unit/add-ons/lock/active-faults.test.ts',
    failure: 'it waits only for a restart'
  },
  {
    name: 'a standby that leaves a flapping member live',
    file: 'lib/add-ons/lock/standby.ts',
    find: 'forceWrite(own)',
    replace: '',
    test: 'test/sim/active-takeover.test.ts',
    failure: 'the next one takes over'
  },
  {
    name: 'a holder that keeps the lock while its link flaps',
    file: 'lib/add-ons/lock/standby.ts',
    find: 'this.#isIsolated(stats) ? 1 : -1',
    replace: '-1',
    test: 'test/sim/active-takeover.test.ts'
  },
  {
    name: 'a holder that blames itself for the silence of the only other member',
    file: 'lib/add-ons/lock/standby.ts',
    find: 'members.length > 2',
    replace: 'members.length > 1',
    test: 'test/sim/active-takeover.test.ts'
  },
  {
    name: 'a waiter that ignores the renewal of a ticket',
    file: 'lib/add-ons/lock/standby.ts',
    find: '() => { notLive = disconnected = 0 }',
    replace: '() => {}',
    test: 'test/sim/active-takeover.test.ts'
  },
  {
    name: 'a term that begins without sync()',
    file: 'lib/add-ons/lock/term.ts',
    find: 'await fence.read(() => (replicator as Lockable & { sync (): Promise<void> }).sync())',
    replace: '',
    test: 'test/unit/add-ons/lock/active.test.ts',
    failure: 'the new term reads the last write'
  }
]
