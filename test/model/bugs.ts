/**
 * A planted bug for each rule on which "Why it is safe" rests. `test/sim/mutants/protocol.ts` plants the same bugs in
 * the real code.
 */
import { LeaseModel } from '../../spec/model/leases.ts'
import { MemberModel } from '../../spec/model/members.ts'
import type { Id, Model } from '../../spec/model/model.ts'
import { isMajority } from '../../spec/model/model.ts'
import { ReadModel } from '../../spec/model/reads.ts'
import type { Disk, Promised, Proposal, View } from '../../spec/model/views.ts'
import { ViewModel } from '../../spec/model/views.ts'
import type { Outcome, Space } from './search.ts'
import { search } from './search.ts'
import type { Search, SearchName } from './searches.ts'
import { searches } from './searches.ts'
import { interleavedSpace } from './spaces/interleaved.ts'

export interface Bug {
  /** What the protocol then does wrong. */
  readonly text: string
  /** The search that must catch it. */
  readonly search: SearchName
  /** A part of that search, if the bug adds too many states to all of it. */
  readonly space?: Space<any>
  /** The model with the bug. By default, the rule with the bug's name is not required. */
  readonly Planted?: new () => Model
}

const named = <Name extends string>(all: Record<Name, Bug>): Record<Name, Bug> => all

export const bugs = named({
  // One view per epoch, and ancestry.
  'promise-once': {
    search: 'interleaved-views',
    space: interleavedSpace({ epochs: 2, entries: 1, isFine: false }),
    text: 'An epoch is promised to two proposers.'
  },
  'accept-promised': { search: 'interleaved-views', text: 'A node accepts a view below its promise.' },
  'majority-promises': { search: 'views', text: 'A view is proposed with the promises of a minority.' },
  'newest-predecessor': {
    search: 'views',
    text: 'A view continues from the oldest view that is reported.',
    Planted: class extends ViewModel {
      override predecessorOf (promises: ReadonlyArray<Pick<Disk, 'accepted'>>): View | null {
        return promises.flatMap(({ accepted }) => accepted ?? []).sort((a, b) => a.epoch - b.epoch)[0] ?? null
      }
    }
  },
  'open-chosen': { search: 'views', text: 'A view is opened before it is chosen.' },
  'before-promises': { search: 'members', text: 'The old members need not promise while a change may be unchosen.' },
  'change-from-chosen': { search: 'members', text: 'The members change again before the last change is known to be chosen.' },
  'known-is-chosen': { search: 'members', text: 'An accepted view is reported as chosen.' },
  'inherit-before': {
    search: 'members',
    text: 'A view forgets the old members of a change that may be unchosen.',
    Planted: class extends MemberModel {
      override beforeOf ({ members }: Proposal, predecessor: View | null): readonly Id[] { return predecessor?.members ?? members }
    }
  },
  'old-majority-accepts': {
    search: 'members',
    text: 'The new members alone choose a view.',
    Planted: class extends MemberModel {
      override chooses (acceptors: readonly Id[], view: View): boolean { return isMajority(acceptors, view.members) }
    }
  },
  'new-majority-accepts': {
    search: 'members',
    text: 'The old members alone choose a view.',
    Planted: class extends MemberModel {
      override chooses (acceptors: readonly Id[], view: View): boolean { return isMajority(acceptors, view.before) }
    }
  },

  // Since, succession and truncation.
  'since-unbroken': {
    search: 'views',
    text: 'A member that is admitted again keeps its old since.',
    Planted: class extends ViewModel {
      override sinceOf (id: Id, view: View | null): number | undefined { return view === null ? 1 : super.sinceOf(id, view) }
    }
  },
  'survivor-installed': {
    search: 'views',
    text: 'Any live member of the predecessor is a survivor.',
    Planted: class extends ViewModel {
      override isSurvivor ({ from }: Pick<Promised, 'from'>, predecessor: View | null): boolean {
        return predecessor?.live.includes(from) === true
      }
    }
  },
  'survivor-leads': { search: 'views', text: 'A member that is no survivor leads.' },
  'all-without-survivor': { search: 'views', text: 'A majority without a survivor goes on.' },
  'open-once': { search: 'interleaved-writes', text: 'A restarted coordinator leads the same epoch again.' },
  'cut-exactly': { search: 'views', text: 'A participant cuts more than what differs, as after a truncation.' },
  'cut-first': { search: 'views', text: 'A participant installs a view without cutting what differs.' },
  'install-at-open-end': { search: 'views', text: 'A participant installs a view before it has the open end.' },
  'catch-up-excluded': {
    search: 'views',
    text: 'A live member catches up, and cuts its log for that.',
    Planted: class extends ViewModel {
      override isExcluded (): boolean { return true }
    }
  },
  'fetch-committed': { search: 'views', text: 'Catching up takes entries that are not committed.' },

  // Votes.
  'keep-promise': { search: 'interleaved-writes', text: 'A member appends and votes after it has promised a later epoch.' },
  'vote-installed': { search: 'views', text: 'A member votes before it has installed the view.' },
  'vote-durable': { search: 'views', text: 'A member votes for an entry that is not on its disk.' },
  'all-live-vote': {
    search: 'interleaved-writes',
    text: 'A majority of the live members commits.',
    Planted: class extends ViewModel {
      override hasVotes (view: View, position: number): boolean {
        return isMajority(view.live.filter(id => (this.of(view).votes[id] ?? 0) >= position), view.live)
      }
    }
  },

  // No stale reads.
  'read-leased': { search: 'leases', text: 'A member reads without a lease.' },
  'read-unpromised': {
    search: 'leases',
    text: 'A member reads after it has promised a later epoch.',
    Planted: class extends LeaseModel {
      override isIn (id: Id, view: View): boolean { return this.disk(id).installed === view.epoch }
    }
  },
  'grant-unpromised': { search: 'leases', text: 'A member grants a lease after it has promised a later epoch.' },
  'lease-from-request': {
    search: 'leases',
    text: 'A holder counts its lease from the arrival of the grant, a tick after its request.',
    Planted: class extends LeaseModel {
      override grant (granter: Id, holder: Id, epoch: number, sentAt: number): void { super.grant(granter, holder, epoch, sentAt + 1) }
    }
  },
  'release-stops-reads': {
    search: 'leases',
    text: 'A member goes on reading after it has returned its lease.',
    Planted: class extends LeaseModel {
      override release (granter: Id): void { this.remember(granter, { granted: [] }) }
    }
  },
  'report-after-restart': {
    search: 'leases',
    text: 'A restarted member reports no lease.',
    Planted: class extends LeaseModel {
      override restart (id: Id): void { this.remember(id, { held: [], granted: [] }) }
    }
  },
  'commit-after-wait': { search: 'leases', text: 'A coordinator does not wait for leases.' },
  'end-wait-announced': { search: 'leases', text: 'The wait for leases ends without the word of every member.' },
  'announce-chosen': { search: 'leases', text: 'The wait for leases ends on a promise in STATUS, which a crash has undone at once.' },
  'announce-stops-reads': {
    search: 'leases',
    text: 'A member keeps its lease after it has shown a later view in STATUS, or across a restart.',
    Planted: class extends LeaseModel {
      override announce (id: Id, epoch: number): void {
        const { held } = this.memory(id)
        super.announce(id, epoch)
        this.remember(id, { held })
      }
    }
  },
  'lease-free-all-live': { search: 'leases-few-members', text: 'A view is lease-free although a member is not live.' },
  'leave-lease-free': { search: 'leases', text: 'A majority leaves a lease-free view.' },
  'open-unpromised': { search: 'leases', text: 'A coordinator opens its view after it has promised a later epoch.' },
  'change-stops-readers': { search: 'leases-few-members', text: 'The members change without the promise of a live one.' },
  'change-after-wait': { search: 'leases-few-members', text: 'The members change during the wait for leases.' },
  'reveal-committed': { search: 'reads', text: 'An entry is visible before it is committed.' },
  'wait-for-pending': { search: 'reads', text: 'A read does not wait for a pending entry.' },
  'index-after-call': { search: 'reads', text: 'A learner uses a READ INDEX from before the call.' },
  'index-applied': { search: 'reads', text: 'A learner answers before it has applied its READ INDEX.' },
  'index-is-end': {
    search: 'reads',
    text: 'A READ INDEX covers only what its member knows to be committed.',
    Planted: class extends ReadModel {
      override indexOf (member: Id): number { return this.visibleOn(member) }
    }
  },

  // At most once, and founders.
  'above-highest': { search: 'origins', text: 'A number enters the log although it is not above the highest.' },
  'settle-committed': { search: 'origins', text: 'An outcome comes from an entry that is not committed.' },
  'vow-binds': { search: 'founding', text: 'A founder vows to a second set.' },
  'vow-is-void': { search: 'founding', text: 'A vow ends although its proposer may complete the set.' },
  'all-founders-vow': { search: 'founding', text: 'A cluster is founded without the vow of a founder.' }
})

export type BugName = keyof typeof bugs

export function searchWithBug (name: BugName): Outcome {
  const bug = bugs[name]
  const { whole, forBugs = whole }: Search = searches[bug.search]
  return search(bug.space ?? forBugs, bug.Planted ?? without(whole.Model, name))
}

/** A subclass of a model that does not require this rule. */
export function without (Correct: new () => Model, ignored: string): new () => Model {
  return class extends (Correct as new () => Model & { violation: Model['violation'] }) {
    override require (rule: string, isKept: boolean): void { super.require(rule, isKept || rule === ignored) }
  }
}
