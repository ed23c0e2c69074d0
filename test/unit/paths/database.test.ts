/** The same seeded programs see the same on every path to a database as on a plain memory-level. */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { Opened } from './database-paths.ts'
import { paths, reference } from './database-paths.ts'
import type { Turn } from './database-programs.ts'
import { describe, programOf } from './database-programs.ts'
import type { Outcome } from './database-runner.ts'
import { Runner } from './database-runner.ts'
import type { Difference } from './differences.ts'
import { differences } from './differences.ts'

const timeout = 3_600_000
const SEEDS = 6
/** A program ends after so many faults, because later ones tend to follow from the first. */
const FAULTS_MAX = 5
const [first = 1, last = first] = process.env.PATH_SEEDS?.split('-').map(Number) ?? [1, SEEDS]
/** Fewer programs need not reach everything. */
const isWhole = first === 1 && last >= SEEDS

/** The methods that a path has and a plain database has not. Other tests compare them. */
const addedMethods = [
  // A client has these methods of a replicator. `unit/add-ons/client/same-as-node` compares them with a node's.
  ...['changes', 'increment', 'owning', 'ready', 'sync', 'task', 'timeLeft', 'transaction'].map(name => `database.${name}`),
  // The simulated store has these. `unit/database/differential` compares the methods of classic-level.
  'database.compactRange', 'snapshot.get',
  // No type declares this method, by which a client reads from its snapshot.
  'snapshot.read'
]

/** Undefined if the promise hangs. */
async function settled<T> ({ run }: Opened, promise: Promise<T>): Promise<{ value: T } | undefined> {
  let isSettled = false
  const onSettled = (): void => { isSettled = true }
  promise.then(onSettled, onSettled)
  return await run(() => isSettled) ? { value: await promise } : undefined
}

interface Program {
  readonly seed: number
  readonly turns: readonly Turn[]
  readonly expected: Outcome[][]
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

test('the programs call every method of a plain database', { timeout }, async (t) => {
  const [offered, called, modes] = [new Set<string>(), new Set<string>(), new Set<string>()]
  for (let seed = first; seed <= last; seed++) {
    const turns = programOf(seed)
    const opened = await reference()
    const runner = new Runner(opened.db, isWatched(seed))
    await runner.open()
    const expected = []
    for (const turn of turns) {
      const outcomes = await settled(opened, runner.run(turn))
      if (outcomes === undefined) throw new Error(`Seed ${seed} hangs in ${turn.map(describe).join(' and ')}`)
      expected.push(outcomes.value)
    }
    programs.push({ seed, turns, expected })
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
