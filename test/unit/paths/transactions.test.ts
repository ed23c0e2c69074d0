/** Sends the same seeded programs down every path of a transaction, and compares what they see with a lone one on a node. */
import { deepStrictEqual } from 'node:assert'
import { inspect, isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { transactionOf } from '../../../lib/add-ons/live/transaction.ts'
import { chosenSeeds } from '../../support/seeds.ts'
import type { Difference } from './differences.ts'
import { differences } from './differences.ts'
import { methodsOf } from './methods.ts'
import { hasOption } from './option-cases.ts'
import { declaredOptions, EPHEMERAL_RANGE, mutatorOptionsProgram, optionsProgram } from './transaction-options.ts'
import type { Body, Path } from './transaction-paths.ts'
import { paths, reference } from './transaction-paths.ts'
import type { Program, Step } from './transaction-programs.ts'
import { generate, THOUSANDS } from './transaction-programs.ts'
import { Hang, Site } from './transaction-site.ts'
import { runSteps } from './transaction-steps.ts'

const timeout = 600_000
/** These seeds have a step for every method, and meet every documented difference. In the last, a job reads 2,000 ranges. */
const SEEDS = [1, 2, 4, 5, 7, 10, 11, 52, 75, 186, 342, 1020, 451239201]
const seeds = chosenSeeds ?? SEEDS
const fixedPrograms = chosenSeeds === undefined ? [optionsProgram, mutatorOptionsProgram] : []
const programs = [...fixedPrograms, ...seeds.map(generate)]

/** The keys that the program of options puts with and without `ephemeral`. */
const [OWNED, PLAIN] = [['owned0', 'owned1', 'owned2'], ['plain0', 'plain1', 'plain2']]

/** The methods that have no step. */
const withoutStep = {
  // The library calls these when the function has returned.
  tx: ['close', 'finish', 'settled'],
  // These take no `tx`.
  table: ['check', 'drop', 'indexes', 'keyOf', 'range', 'ready'],
  queue: ['counts', 'dead', 'get', 'list', 'remove', 'schedules', 'work'],
  iterator: [],
  mutator: []
}

/** What one function has seen and done: `steps`, `outcome`, `events`, and the parts of the stored data. */
type Seen = Record<string, any>

const reached = new Map<Path, number>()
const contested = new Set<string>()
const occurred = new Set<Difference>()

/** A node's store holds bytes, and a client takes strings too. */
const text = (data: string | Uint8Array | undefined): string | undefined => data === undefined ? data : Buffer.from(data).toString()
const show = (value: unknown): string => inspect(value, { depth: 5, compact: true, breakLength: Infinity, maxArrayLength: 12, maxStringLength: 60 })
const quote = (steps: readonly Step[]): string =>
  steps.map(({ code, calls, wait, isCaught }) => `\n    ${code} // ${calls} at once, awaited ${wait}${isCaught ? ', caught' : ''}`).join('')

/** Concurrent calls on different keys may emit their events in any order. */
const byKey = (events: any[][]): unknown => events.sort(([, a = ''], [, b = '']) => Number(a > b) - Number(a < b))

/** Calls `onSeen` after each function, and ends the program if that returns false. Throws if ephemeral keys outlast their owner. */
async function runProgram (program: Program, path: Path, onSeen: (seen: Seen, index: number) => boolean): Promise<void> {
  const site = await Site.start(program.seed, path.hasClient)
  const runner = await path.open(site)
  const { place } = site
  const end = async (hasEphemeralKeys = false): Promise<void> => {
    await runner.close?.()
    if (hasEphemeralKeys) deepStrictEqual(await site.keysAroundEnd(EPHEMERAL_RANGE), [[...OWNED, ...PLAIN], PLAIN], 'ephemeral keys go with their owner')
    await site.close()
  }
  const events: any[][] = []
  if (program.hasListener) {
    place.db.on('write', (operations: any[]) => {
      const own = operations.map(({ type, encodedKey, encodedValue }) => [type, text(encodedKey), text(encodedValue)])
      events.push(...own.filter(([, key]) => place.isCompared(key)))
    })
    place.db.on('clear', ({ gt, gte, lt, lte, limit, reverse }: any) => events.push(['clear', ...[gt, gte, lt, lte].map(text), limit, reverse]))
  }
  for (const [index, steps] of program.functions.entries()) {
    let ofLastRun: unknown[] = []
    const body: Body = scope => {
      ofLastRun = []
      return runSteps(steps, scope, ofLastRun)
    }
    const { outcome, isReached, neighbourKeys = [], hasLostToNeighbour } = await runner.run(body, steps).catch(error => {
      throw error instanceof Hang ? new Hang(`${error.message}, with function ${index}:${quote(steps)}`) : error
    })
    if (process.env.TRANSCRIPT === '1') console.log(`${path.name}, function ${index}:${quote(steps)}\n  ${outcome} ${show(ofLastRun)}`)
    if (isReached) reached.set(path, (reached.get(path) ?? 0) + 1)
    if (hasLostToNeighbour === true) contested.add(path.name)
    for (const key of program.hasListener ? [...neighbourKeys, ...neighbourKeys] : []) {
      const at = events.findIndex(event => event[0] !== 'clear' && event[1] === key)
      if (at === -1) throw new Error(`A neighbour's write of ${key} has no event`)
      events.splice(at, 1)
    }
    const stored = await runner.stored?.() ?? { ...await site.within('a read', site.stored()), events: byKey(events.splice(0)) }
    if (!onSeen({ outcome, steps: ofLastRun, ...stored }, index)) return await end()
  }
  await end(program.hasEphemeralKeys)
}

/** Where two values first differ. */
function contrast (wanted: any, found: any, at = ''): string {
  const isNested = [wanted, found].every(value => typeof value === 'object' && value !== null) && show([wanted, found]).length > 300
  const key = isNested ? Object.keys({ ...wanted, ...found }).find(key => !isDeepStrictEqual(wanted[key], found[key])) : undefined
  return key === undefined ? `${at} is ${show(found)}, not ${show(wanted)}` : contrast(wanted[key], found[key], `${at}[${key}]`)
}

/** The first difference of one function that the list does not explain. An entry gets the step, and both `Seen`. */
function unexplained (path: Path, steps: readonly Step[], wanted: Seen, found: Seen): string | undefined {
  const parts = Object.keys(found).flatMap(name => name === 'steps'
    ? steps.map((step, index) => ({ ...step, index, steps, name: `step ${index}`, pair: [wanted.steps[index], found.steps[index]] }))
    : [{ method: name, steps, name, pair: [wanted[name], found[name]] }])
  for (const { name, pair: [a, b], ...step } of parts) {
    if (isDeepStrictEqual(a, b)) continue
    const entry = differences.find(entry => entry.paths.includes(path.name) && entry.applies(step, wanted, found))
    if (entry === undefined) return contrast(a, b, name)
    occurred.add(entry)
  }
}

test('each method of a transaction, a table and a queue has a step', { timeout }, async t => {
  const site = await Site.start(1, false)
  const { owner, rows, jobs } = site.node
  const [tx, iterator] = await site.within('a transaction', owner.transaction((tx: any) => [tx, tx.iterator()])) as object[]
  const objects = { tx, iterator, table: rows, queue: jobs, mutator: transactionOf({ reject () {} } as any) }
  const steps = SEEDS.flatMap(seed => generate(seed).functions.flat())
  for (const [name, object] of Object.entries(objects)) {
    const missing = methodsOf(object as object).filter(method => !steps.some(step => step.method === `${name}.${method}`))
    t.deepEqual(missing, withoutStep[name as keyof typeof objects], name)
  }
  t.ok(steps.some(({ calls }) => calls === THOUSANDS), 'some step makes thousands of calls')
  await site.close()
})

test('each declared option of a write and of a table has a case', { timeout }, async t => {
  const calls = optionsProgram.functions.flat().map(({ code }) => code.replaceAll(/\b(rows|newerRows|notes)\./g, 'table.'))
  for (const [method, names] of Object.entries(declaredOptions)) {
    const own = calls.filter(call => call.includes(`${method}(`)).map(call => call.slice(call.indexOf(`${method}(`)))
    t.deepEqual(names.filter(name => !own.some(call => hasOption(call, name))), [], `the options of ${method}`)
  }
})

for (const program of programs) {
  const fixed = fixedPrograms.find(each => each === program)
  test(`the program of ${fixed?.name ?? `seed ${program.seed}`} sees the same on every path`, { timeout }, async t => {
    const wanted: Seen[] = []
    await runProgram(program, reference, seen => wanted.push(seen) > 0)
    if (fixed !== undefined) t.deepEqual(wanted.map(({ outcome }) => outcome), fixed.outcomes, 'the reference takes all options')
    for (const path of paths.filter(({ isMutatorTx }) => isMutatorTx ? program.fitsMutator : program !== mutatorOptionsProgram)) {
      const problems: string[] = []
      await runProgram(program, path, (found, index) => {
        const [steps, expected] = [program.functions[index] as Step[], wanted[index] as Seen]
        const problem = unexplained(path, steps, expected, found)
        if (problem !== undefined) problems.push(`${problem}, in function ${index}:${quote(steps)}`)
        // After another outcome, the data differ, and so would all that follows. A retried function has written nothing.
        return problem === undefined && [expected.outcome, 'RETRIED'].includes(found.outcome)
      }).catch(error => problems.push(error instanceof Hang ? error.message : inspect(error)))
      t.equal(problems.length, 0, path.name)
      for (const line of problems.flatMap(problem => problem.split('\n'))) t.comment(line)
    }
  })
}

// A few seeds need not reach everything.
if (seeds.length >= SEEDS.length) {
  test('the programs have reached every path', { timeout }, async t => {
    for (const path of [reference, ...paths]) {
      const count = reached.get(path) ?? 0
      t.ok(count >= SEEDS.length, `${path.name}: ${count} functions`)
    }
  })
}

if (SEEDS.every(seed => seeds.includes(seed))) {
  test('each documented difference has occurred', { timeout }, async t => {
    const own = differences.filter(entry => paths.some(({ name }) => entry.paths.includes(name)))
    for (const entry of own) t.ok(occurred.has(entry), entry.why)
  })

  test('a job of a shared batch has made a function run again', { timeout }, async t => {
    t.deepEqual([...contested].sort(), ['shared results on a client', 'shared results on a node'])
  })
}
