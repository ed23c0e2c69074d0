/** The tools of the model check. `npm run model` runs the check itself. */
import { readFileSync } from 'node:fs'
import test from 'tape'
import { MemberModel } from '../../spec/model/members.ts'
import { mutants } from '../sim/mutants/index.ts'
import { mutantNameOf } from '../sim/mutants/protocol.ts'
import { listSources } from '../support/list-sources.ts'
import type { BugName } from './bugs.ts'
import { bugs, searchWithBug, without } from './bugs.ts'
import { search } from './search.ts'
import { interleavedSpace } from './spaces/interleaved.ts'
import { orderedSpace } from './spaces/ordered.ts'

const timeout = 120_000
const page = readFileSync('spec/model/README.md', 'utf8')

test('each rule has a planted bug in the model and in the code, or the page names it', { timeout }, async (t) => {
  const sources = listSources('spec/model').filter(name => name.endsWith('.ts')).map(name => readFileSync(`spec/model/${name}`, 'utf8')).join('')
  const rules = [...new Set(sources.match(/(?<=this\.require\(')[\w-]+/g))]
  const exempt = /^These rules have no planted bug.*/m.exec(page)?.[0].match(/(?<=`)[\w-]+(?=`)/g) ?? []
  t.deepEqual(rules.filter(rule => !(rule in bugs)).sort(), [...exempt].sort())
  const names = Object.keys(bugs) as BugName[]
  t.deepEqual(names.filter(name => !mutants.some(mutant => mutant.name === mutantNameOf(name))), [])
  t.ok(page.includes(`${names.length} planted bugs`))
})

test('the trace on the page is the one that the search finds', { timeout }, async (t) => {
  const shown = /--bug commit-after-wait\n[^]*?\n\n([^]*?)\n```/.exec(page)?.[1]
  t.deepEqual(shown?.split('\n').map(line => line.replace(/^ *\d+\. /, '')), searchWithBug('commit-after-wait').trace)
})

test('a search fails if the protocol breaks what its reductions assume', { timeout }, async (t) => {
  const space = orderedSpace({ nodes: 4, membersMin: 3, epochs: 2, entries: 0 })
  t.equal(search(space).trace, null)
  const Model = without(without(MemberModel, 'majority-promises'), 'new-majority-promises') as typeof MemberModel
  t.match(search({ ...space, Model }).trace?.at(-1) ?? '', /without a majority of view 1/)

  class ChosenByOne extends MemberModel {
    override chooses () { return true }
  }
  const longer = orderedSpace({ nodes: 3, membersMin: 3, epochs: 3, entries: 0 })
  t.match(search({ ...longer, Model: ChosenByOne }).trace?.at(-1) ?? '', /can continue from one before view 2/)
  const interleaved = interleavedSpace({ epochs: 2, entries: 0, isFine: true })
  t.match(search({ ...interleaved, Model: ChosenByOne }).trace?.at(-1) ?? '', /misses this state/)
})
