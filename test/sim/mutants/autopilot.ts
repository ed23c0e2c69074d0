import type { Mutant } from './index.ts'

const rules = 'lib/core/views/autopilot-rules.ts'
const rejoin = 'lib/replicator/autopilot/rejoin-rules.ts'
const [directed, random] = ['test/sim/autopilot.test.ts', 'test/sim/deployments.test.ts']
const evidence = 'test/sim/evidence.test.ts'
const [discovery, ownViews] = ['lib/net/links/discovery.ts', 'lib/core/members/view-state.ts']
const membership = 'lib/core/views/membership.ts'

export const autopilotMutants: readonly Mutant[] = [
  {
    name: 'a clone displaces a member that still answers',
    file: 'lib/net/links/admission.ts',
    find: 'if (hasAnswered) sightings.noteClone(peer)',
    replace: '',
    test: random
  },
  {
    name: 'a clone of a cluster dials the originals',
    file: 'lib/replicator/move-check.ts',
    find: 'return !mayBeClone',
    replace: 'return true',
    test: 'test/sim/clones.test.ts'
  },
  {
    name: 'a copy passes for moved while its original is connected',
    file: 'lib/replicator/move-check.ts',
    find: ' && !connected.some(id => here.includes(id))',
    replace: '',
    test: 'test/sim/clones.test.ts'
  },
  {
    name: 'a copy forgets that it has met its original',
    file: 'lib/replicator/move-check.ts',
    find: 'probe.statuses.has(owner.id) && !links.has(probe.id)',
    replace: 'false',
    test: 'test/sim/clones.test.ts'
  },
  {
    name: 'nodes that move together forget the old addresses',
    file: 'lib/replicator/move-check.ts',
    find: 'if (this.#timer !== null && this.#needsOthers) return false',
    replace: '',
    test: 'test/sim/clones.test.ts'
  },
  {
    name: 'autopilot lets all closing members leave',
    file: rules,
    find: 'closing.slice(0, Math.max(0, holders.length - target))',
    replace: 'closing',
    test: random
  },
  {
    name: 'autopilot founds beside addresses in the DNS',
    file: 'lib/net/links/addresses.ts',
    find: 'autopilot != null && discovery.length > 0',
    replace: 'false',
    test: random
  },
  {
    name: 'autopilot joins beside the member with its name',
    file: ownViews,
    find: "holders(knownView).find(id => nameOf(knownView, id) === name) ?? ''",
    replace: "''",
    test: random
  },
  {
    name: 'autopilot founds while one of two names fails',
    file: 'lib/net/links/addresses.ts',
    find: 'this.#requiresDns ? this.#discovery.unanswered : 0',
    replace: 'this.#requiresDns && this.#dns.length === 0 ? 1 : 0',
    test: random
  },
  {
    name: 'autopilot takes a failed lookup for a denial',
    file: discovery,
    find: 'source.denials = isDenial ?',
    replace: 'source.denials = source.addresses.length === 0 ?',
    test: evidence
  },
  {
    name: 'a namesake declares a member dead',
    file: membership,
    find: '!answers && !view.leaseFree',
    replace: '!answers',
    with: [{ file: ownViews, find: "if (knownView.leaseFree) return { name, witness, replaces: '' }", replace: '' }],
    test: random
  },
  {
    name: 'a namesake displaces a member that answers to others',
    file: membership,
    find: '!answers && !view.leaseFree',
    replace: '!view.leaseFree',
    test: evidence
  },
  {
    name: 'autopilot gives up its leases',
    file: ownViews,
    find: 'get keepsLeases (): boolean { return',
    replace: 'get keepsLeases (): boolean { return false &&',
    test: evidence
  },
  {
    name: 'autopilot lets the last node of a rolling restart leave',
    file: rules,
    find: ' && !(isSurplus && member.wanted > target)',
    replace: '',
    test: evidence
  },
  {
    name: 'autopilot never leaves',
    file: 'lib/node/node.ts',
    find: "this.input({ type: 'closing' })",
    replace: '',
    test: random
  },
  {
    name: 'autopilot removes dead members before others are live',
    file: rules,
    find: 'staying(members).length < target)',
    replace: 'false)',
    test: directed
  },
  {
    name: 'autopilot counts an outage as death',
    file: 'lib/core/views/autopilot.ts',
    find: 'isReady ? awake - this.#lastTick : 0',
    replace: 'awake - this.#lastTick',
    test: directed
  },
  {
    name: 'autopilot removes members in a full shutdown',
    file: 'lib/core/views/autopilot.ts',
    find: 'const CLOSING_MS = 300',
    replace: 'const CLOSING_MS = 0',
    test: directed
  },
  {
    name: 'autopilot sets data aside without a majority',
    file: rejoin,
    find: "if (view === null) return 'no-majority'",
    replace: "if (view === null) return 'set-aside'",
    test: directed
  },
  {
    name: 'autopilot undoes a removal',
    file: rejoin,
    find: '[...facts.state.expulsions, ...reported]',
    replace: 'facts.state.expulsions',
    test: directed
  },
  {
    name: 'autopilot founds again after losing its data',
    file: 'lib/replicator/autopilot/autopilot.ts',
    find: 'settings.mayFound && state() === null',
    replace: 'settings.mayFound',
    test: directed
  },
  {
    name: 'autopilot: a clock that was set back delays a repair',
    file: 'lib/replicator/autopilot/rejoin-rules.ts',
    find: 'Math.abs(facts.wall - repairedAt)',
    replace: 'facts.wall - repairedAt',
    test: 'test/sim/autopilot.test.ts'
  },
  {
    name: 'autopilot: a node that was expelled while it was away rejoins',
    file: 'lib/replicator/autopilot/rejoin-rules.ts',
    find: '[...facts.state.expulsions, ...reported]',
    replace: 'facts.state.expulsions',
    test: 'test/sim/autopilot.test.ts'
  },
  {
    name: "autopilot: a set-aside deletes the user's files in the previous one",
    file: 'lib/replicator/autopilot/directory-volume.ts',
    find: '!entry.isDirectory() && isOurs(entry.name)',
    replace: '!entry.isDirectory()',
    test: 'test/unit/replicator/autopilot/directory-volume.test.ts'
  },
  {
    name: 'autopilot: a call during a restart gets the timeout of the other kind',
    file: 'lib/replicator/life/held-calls.ts',
    find: 'isWrite ? writeTimeoutMs : readTimeoutMs',
    replace: 'isWrite ? readTimeoutMs : writeTimeoutMs',
    test: 'test/unit/replicator/life/full-disk.test.ts'
  },
  {
    name: 'autopilot: a cluster of three members needs all of them',
    file: 'lib/config/read-autopilot.ts',
    find: 'Math.floor(members / 2)',
    replace: 'Math.ceil(members / 2)',
    test: 'test/sim/autopilot.test.ts'
  }
]
