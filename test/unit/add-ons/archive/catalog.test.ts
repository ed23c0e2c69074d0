import test from 'tape'
import { Catalog } from '../../../../lib/add-ons/archive/catalog.ts'
import { nameFile, ZERO_POINT } from '../../../../lib/add-ons/archive/names.ts'

const line = 'a'.repeat(16)
const history = new Map([[line, Infinity]])
let ids = 0

function nameOf (kind: 'log' | 'state', after: number, end: number): string {
  const id = (++ids).toString(16).padStart(16, '0')
  const from = kind === 'log' ? { line, number: after } : ZERO_POINT
  return nameFile({ kind, time: end, after: from, end: { line, number: end }, id, isLast: kind === 'state' }).name
}

test('the last file behind each state is the end of those that lead on from it', { timeout: 20_000 }, async (t) => {
  // The same numbers each time.
  let seed = 1
  const random = (max: number): number => (seed = seed * 48_271 % 2_147_483_647) % max
  let faults = 0
  for (let round = 0; round < 300; round++) {
    const logs = Array.from({ length: random(12) }, () => {
      const after = random(40)
      return nameOf('log', after, after + 1 + random(8))
    })
    const states = Array.from({ length: 4 }, () => nameOf('state', 0, random(45)))
    for (const { state, logs: follow, last } of new Catalog([...logs, ...states]).chains(history)) {
      if (last !== (follow().at(-1) ?? state.parts[0])) faults++
    }
  }
  t.equal(faults, 0)
})

test('many states with many files behind them take little memory', { timeout: 20_000 }, async (t) => {
  const names = Array.from({ length: 40_000 }, (_, i) => nameOf('log', i, i + 1))
  for (let i = 0; i < 500; i++) names.push(nameOf('state', 0, i * 80))
  const catalog = new Catalog(names)
  const before = process.memoryUsage().heapUsed
  const stretches = catalog.chains(history)
  const mebibytes = (process.memoryUsage().heapUsed - before) / 2 ** 20
  t.equal(stretches.length, 500)
  t.ok(mebibytes < 20, `${mebibytes} MiB`)
  t.equal(catalog.endOf(history, 39_000).last?.end.number, 40_000)
})

test('many names are read in many turns', { timeout: 20_000 }, async (t) => {
  const names = Array.from({ length: 60_000 }, (_, i) => nameOf('log', i, i + 1))
  let turns = 0
  const count = (): void => {
    turns++
    timer = setImmediate(count)
  }
  let timer = setImmediate(count)
  const { files } = await Catalog.of([...names, names[0] as string, 'notes.txt'])
  clearImmediate(timer)
  t.equal(files.length, names.length)
  t.ok(turns >= 5, `${turns} turns`)
})
