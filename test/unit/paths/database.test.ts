/** The same seeded programs see the same on every path to a database as on a plain memory-level. */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { chosenSeeds, seedRange } from '../../support/seeds.ts'
import { effectsOf, keysAroundClose } from './database-options.ts'
import type { Contents, Opened } from './database-paths.ts'
import { contentsOf, paths, peerContents, reference, settled } from './database-paths.ts'
import type { Turn } from './database-programs.ts'
import { describe, programOf } from './database-programs.ts'
import type { Outcome } from './database-runner.ts'
import { Runner } from './database-runner.ts'
import type { Difference } from './differences.ts'
import { differences } from './differences.ts'
import { addedCases, ephemeralCases, hasOption, levelCases, usedWriteOptions } from './option-cases.ts'

const timeout = 3_600_000
const SEEDS = seedRange(1, 6)
/** A program ends after so many faults, because later ones tend to follow from the first. */
const FAULTS_MAX = 5
const seeds = chosenSeeds ?? SEEDS
/** Fewer programs need not reach everything. */
const isWhole = SEEDS.every(seed => seeds.includes(seed))

/** The methods that a path has and a plain database has not. Other tests compare them. */
const addedMethods = [
  // A client has these methods of a replicator. `unit/add-ons/client/same-as-node` compares them with a node's.
  ...['changes', 'increment', 'owning', 'ready', 'sync', 'task', 'timeLeft', 'transaction'].map(name => `database.${name}`),
  // The simulated store has these. `unit/database/differential` compares the methods of classic-level.
  'database.compactRange', 'snapshot.get',
  // No type declares this method, by which a client reads from its snapshot.
  'snapshot.read'
]

interface Program {
  readonly seed: number
  readonly turns: readonly Turn[]
  readonly expected: Outcome[][]
  /** The data before the last turn, which closes the database. */
  readonly contents: Contents
}

const isWatched = (seed: number): boolean => seed % 3 !== 1
const programs: Program[] = []

/** The first result or event that differs. */
function contrast (expected: Outcome, seen: Outcome): string {
  const part = isDeepStrictEqual(expected.results, seen.results) ? 'events' : 'results'
  const length = Math.max(expected[part].length, seen[part].length)
  const at = Array.from({ length }).findIndex((_, i) => expected[part][i] !== seen[part][i])
  return `${part}[${at}] is ${seen[part][at]?.slice(0, 300)}, but on the reference ${expected[part][at]?.slice(0, 300)}`
}

/** Runs the program, and describes its faults. It adds the documented differences that it meets to `met`. */
async function * faultsOf (
  path: string, opened: Opened, runner: Runner, program: Program, met: Set<Difference>
): AsyncGenerator<string, void, void> {
  for (const [at, turn] of program.turns.entries()) {
    const where = `turn ${at}: ${turn.map(describe).join(' and ')}`
    if (process.env.TRANSCRIPT !== undefined) console.log(`# ${where}`)
    if (turn === program.turns.at(-1)) {
      const onPeer = await peerContents(opened, program.contents)
      const index = [...onPeer, undefined].findIndex((entry, i) => !isDeepStrictEqual(entry, program.contents[i]))
      const [seen, expected] = [onPeer, program.contents].map(entries => String(entries[index]).slice(0, 300))
      if (index !== -1) yield `at the end, entry ${index} of the peer is ${seen}, but on the reference ${expected}`
    }
    const outcomes = await settled(opened, runner.run(turn))
    if (outcomes === undefined) return yield `${where} hangs`
    for (const [index, step] of turn.entries()) {
      const [expected, seen] = [program.expected[at]![index]!, outcomes.value[index]!]
      if (isDeepStrictEqual([seen.results, seen.events], [expected.results, expected.events])) continue
      const difference = differences.find(each => each.paths.includes(path) && each.applies(step, expected, seen))
      if (difference === undefined) yield `${where}: in step ${index}, ${contrast(expected, seen)}`
      else met.add(difference)
      // The data differ from here on.
      if (step.writes) return
    }
  }
}

// A plain database, a fenced one and a page's store lack the options that the library adds, so a member is their reference.
for (const hasAdded of isWhole ? [false, true] : []) {
  test(`each option of ${hasAdded ? 'the library' : 'abstract-level'} has the same effect on every path`, { timeout }, async (t) => {
    const [cases, openReference] = hasAdded ? [addedCases, paths.member!] : [levelCases, reference]
    const expected = await effectsOf(await openReference(1), cases, hasAdded)
    const bare = [...new Map(cases.map(each => [each.code(''), { ...each, option: '' }])).values()]
    const without = await effectsOf(await openReference(1), bare, hasAdded)
    const idle = cases.filter(({ code }, i) => expected[i]!.result === 'TypeError' ||
      isDeepStrictEqual(expected[i], without[bare.findIndex(each => each.code('') === code(''))]))
    t.deepEqual(idle.map(({ code, option }) => code(option)), [], `each of ${cases.length} options has an effect on the reference`)
    for (const [path, open] of Object.entries(paths)) {
      if (hasAdded && ['member', 'fenced', 'page'].includes(path)) continue
      const lacking = differences.filter(each => each.paths.includes(path) && ['getSync', 'snapshot'].includes(each.method))
      const own = cases.filter(({ method, option }) => !lacking.some(each => [method, option].includes(each.method)))
        // The reference ignores this option, and a fenced database refuses it.
        .filter(({ option }) => path !== 'fenced' || !option.includes('errorIfExists'))
      const seen = await effectsOf(await open(1000), own, hasAdded)
      for (const [i, each] of own.entries()) t.deepEqual(seen[i], expected[cases.indexOf(each)], `${path}: ${each.code(each.option)}`)
    }
  })
}

if (isWhole) {
  test('an ephemeral key goes with its owner on every path that has owners', { timeout }, async (t) => {
    const [owned, plain] = ['owned', 'plain'].map(prefix => ephemeralCases(prefix).map((_, i) => prefix + i)) as [string[], string[]]
    for (const [path, open] of Object.entries(paths)) {
      // With three members, the peer can go on without the owner.
      if (!['fenced', 'page'].includes(path)) t.deepEqual(await keysAroundClose(await open(3)), [[...owned, ...plain], plain], `${path}: ephemeral keys`)
    }
  })

  test('each write option has a case for each call that uses it', { timeout }, async (t) => {
    const cases = [...levelCases, ...addedCases, ...ephemeralCases('')]
    const forms = [
      ['put', /^put\(/], ['put', /^batch\(\[.*"put"/], ['del', /^del\(/], ['del', /^batch\(\[.*"del"/],
      ['clear', /^clear\(/], ['write', /\.write\(\{/]
    ] as const
    for (const [call, form] of forms) {
      const own = cases.filter(({ code }) => form.test(code('')))
      t.deepEqual(usedWriteOptions(call).filter(name => !own.some(({ option }) => hasOption(option, name))), [], `the options of ${form}`)
    }
  })
}

test('the programs call every method of a plain database', { timeout }, async (t) => {
  const [offered, called, modes] = [new Set<string>(), new Set<string>(), new Set<string>()]
  for (const seed of seeds) {
    const turns = programOf(seed)
    const opened = await reference()
    const runner = new Runner(opened.db, isWatched(seed))
    await runner.open()
    const expected = []
    let contents: Contents = []
    for (const turn of turns) {
      if (turn === turns.at(-1)) contents = await contentsOf(opened.db)
      const outcomes = await settled(opened, runner.run(turn))
      if (outcomes === undefined) throw new Error(`Seed ${seed} hangs in ${turn.map(describe).join(' and ')}`)
      expected.push(outcomes.value)
    }
    programs.push({ seed, turns, expected, contents })
    for (const method of runner.offered) offered.add(method)
    for (const method of runner.called) called.add(method)
    for (const { mode } of turns.flat()) modes.add(mode)
  }
  t.ok(offered.size > 0, `the objects have ${offered.size} methods`)
  if (!isWhole) return
  t.deepEqual([...offered].filter(method => !called.has(method)), [], 'every method has a step')
  t.deepEqual([...modes].sort(), ['at once', 'once', 'repeated'], 'every mode occurs')
  const outcomes = programs.flatMap(({ expected }) => expected.flat())
  t.ok(outcomes.some(({ unclosed, unfinished }) => unclosed - unfinished > 1280), 'many iterators stay open at their end')
})

for (const [path, open] of Object.entries(paths)) {
  test(`programs see the same on the path "${path}" as on a plain database`, { timeout }, async (t) => {
    const [offered, called, met] = [new Set<string>(), new Set<string>(), new Set<Difference>()]
    for (const program of programs) {
      const opened = await open(program.seed)
      const { db } = opened
      try {
        await settled(opened, db.put('probe', ''))
        if (!await opened.isReached()) t.fail(`seed ${program.seed} does not reach the path`)
        await settled(opened, db.del('probe'))
        const runner = new Runner(db, isWatched(program.seed))
        await settled(opened, runner.open())
        const faults = []
        for await (const fault of faultsOf(path, opened, runner, program, met)) if (faults.push(fault) === FAULTS_MAX) break
        t.equal(faults.length, 0, `seed ${program.seed}`)
        for (const fault of faults) t.comment(fault)
        if (await settled(opened, db.close()) === undefined) t.fail(`close() hangs after seed ${program.seed}`)
        for (const method of runner.offered) offered.add(method)
        for (const method of runner.called) called.add(method)
      } finally {
        opened.end?.()
      }
    }
    if (!isWhole) return
    const uncalled = [...offered].filter(method => !called.has(method) && !addedMethods.includes(method))
    t.deepEqual(uncalled, [], 'every method has been called on this path')
    const unmet = differences.filter(each => each.paths.includes(path) && !met.has(each))
    t.deepEqual(unmet.map(({ why }) => why), [], 'every documented difference has occurred')
  })
}
