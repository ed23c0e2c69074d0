import { join, resolve } from 'node:path'
import { hasCpuTimes } from '../compare/cpu.ts'
import { orderOf } from '../compare/rounds.ts'
import { installPackage } from '../peer-packages.ts'
import { median, medianRatio } from '../report/statistics.ts'
import type { Place } from '../run/systems.ts'
import { bundlePreload, command } from '../run/systems.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'
import type { Program, Request } from '../survey/programs.ts'
import { programs } from '../survey/programs.ts'
import type { Sample, Side } from '../survey/sides.ts'
import { startPlain, startSupervised } from '../survey/sides.ts'
import { surveyTargets, WORST_ROW } from '../survey/targets.ts'

/** The rows of the manual have longer rounds, since one compilation or garbage collection can double a short one. */
const TARGET_ROUND_FACTOR = 8

/** `sides` are the plain program, this tree, and perhaps the package of `--installed`. */
async function compare ({ settings }: Bench, request: Request, sides: readonly Side[], roundMs: number): Promise<Row['values']> {
  const { run, prepare, rounds = Infinity } = request
  async function sample (side: Side, count: number): Promise<Sample> {
    if (prepare !== undefined) await side.measure(1, () => prepare(side.port))
    return await side.measure(count, () => run(side.port, count))
  }
  const warmUpCount = Math.ceil(request.count * settings.surveyWarmUpPercent / 100)
  let { count } = request
  for (const side of rounds === Infinity ? sides : []) {
    count = Math.min(count, Math.ceil(1000 * roundMs / (await sample(side, warmUpCount)).wallMicros))
  }
  const series = sides.map(side => ({ side, samples: [] as Sample[] }))
  for (let round = 0; round < Math.min(settings.rounds, rounds); round++) {
    for (const { side, samples } of orderOf(series, round)) samples.push(await sample(side, count))
  }
  const of = (side: number, key: keyof Sample): number[] => series[side]!.samples.map(one => one[key])
  const ratio = (over: number, under: number, key: keyof Sample = 'cpuMicros'): number => medianRatio(of(over, key), of(under, key))
  return {
    plainMicros: median(of(0, 'cpuMicros')),
    ratio: ratio(1, 0),
    plainMs: median(of(0, 'wallMicros')) / 1000,
    runMs: median(of(1, 'wallMicros')) / 1000,
    wallRatio: ratio(1, 0, 'wallMicros'),
    sends: median(of(1, 'sends')),
    ...sides.length > 2 && { installedRatio: ratio(2, 0), change: ratio(1, 2), installedSends: median(of(2, 'sends')) }
  }
}

async function surveyOf (bench: Bench, program: Program): Promise<Row[]> {
  const { lineup: { installed: other, matching = '' }, note } = bench
  const requests = program.requests.filter(({ name }) => new RegExp(matching).test(`${program.name}: ${name}`))
  if (requests.length === 0) return []
  const [installed, started] = [program.package === undefined ? '' : installPackage(program.package, note), [] as Place['started']]
  const placeOf = (side: string): Place => ({ installed, started, folder: join(bench.folder, program.name, side) })
  const end = (): Promise<unknown> => Promise.all(started.splice(0).map(process => process.kill()))
  try {
    await program.fill((await startPlain(placeOf('plain'), program)).port)
    await end()
    const commands = other === undefined ? [command] : [command, resolve(other, 'dist/bin/quorum-level.js')]
    const data = join(placeOf('plain').folder, 'data')
    const sides = await Promise.all(commands.map((one, i) => startSupervised(placeOf(`run${i}`), program, one, data)))
    sides.unshift(await startPlain(placeOf('plain'), program))
    const rows: Row[] = []
    for (const request of requests) {
      const name = `${program.name}: ${request.name}`
      const factor = surveyTargets.some(({ row }) => row === name) ? TARGET_ROUND_FACTOR : 1
      const values = await compare(bench, request, sides, factor * bench.settings.surveyMs)
      note(`${name}: ${values.ratio!.toFixed(2)} times the CPU of the plain program`)
      rows.push({ name, values })
    }
    return rows
  } finally {
    await end()
  }
}

export const survey: Scenario = {
  name: 'survey',
  title: 'The calls of unmodified programs',
  about: 'Each program on its own LevelDB, which does not sync, and under quorum-level run on three nodes, of which the coordinator runs it. They take ' +
    'turns. CPU time is that of the program and all nodes, until they are quiet again, and without their idling. Ratios are medians of each ' +
    "round's ratio. Sends are the write calls of the program's main thread, with those to its callers.",
  columns: [
    { key: 'plainMicros', title: 'plain CPU µs', digits: 0 },
    { key: 'ratio', title: 'run / plain', digits: 2, range: true },
    { key: 'installedRatio', title: 'installed / plain', digits: 2 },
    { key: 'change', title: 'run / installed', digits: 2 },
    { key: 'plainMs', title: 'plain ms', digits: 3 },
    { key: 'runMs', title: 'run ms', digits: 3 },
    { key: 'wallRatio', title: 'times slower', digits: 2 },
    { key: 'sends', title: 'sends', digits: 1 },
    { key: 'installedSends', title: 'installed sends', digits: 1 }
  ],
  async measure (bench) {
    if (!hasCpuTimes) bench.note('the CPU time of requests needs Linux')
    const rows: Row[] = []
    bundlePreload()
    for (const program of hasCpuTimes ? programs : []) rows.push(...await surveyOf(bench, program))
    const changes = rows.flatMap(({ values: { change } }) => change ?? [])
    return changes.length === 0 ? rows : [...rows, { name: WORST_ROW, values: { change: Math.max(...changes) } }]
  }
}
