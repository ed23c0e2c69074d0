/**
 * Measures the speed of quorum-level on this machine, beside etcd, Redis, earlier commits, and what the machine can do without replication:
 * `npm run bench`. `npm run bench -- --help` lists the options, README.md tells how it is done.
 */
import { existsSync, rmSync } from 'node:fs'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { build, scratch } from './build.ts'
import { measureOtherCores } from './busy.ts'
import { entrantNames } from './compare/contenders.ts'
import { workloads } from './compare/workloads.ts'
import { draftOf, isInManual, whyNotForManual, whyTooFewSamples } from './manual.ts'
import { chooseParts, optionsHelp, parseOptions, UsageError } from './options.ts'
import type { BenchOptions } from './options.ts'
import { drawChart } from './report/chart.ts'
import { report } from './report/tables.ts'
import { commit, newResults, readResults, writeResults } from './results.ts'
import type { Results } from './results.ts'
import { measureRuns } from './runs.ts'
import type { Row, Scenario } from './scenario.ts'
import { scenarios } from './scenarios.ts'
import { surveyTables, writeSurveyTables } from './survey/pages.ts'

const data = join(scratch, 'data')

process.once('SIGINT', () => { process.exit(130) })
process.once('SIGTERM', () => { process.exit(143) })

try {
  const options = parseOptions(process.argv.slice(2))
  if (options.help) console.log(help())
  else if (options.report !== null) await show(await readResults(options.report), options.report)
  else await show(await measure(options), options.out)
} catch (error) {
  console.error(error instanceof UsageError ? error.message : error)
  process.exitCode = 1
}

function help (): string {
  return [
    optionsHelp,
    `Scenarios: ${scenarios.map(({ name }) => name).join(', ')}`,
    ...scenarios.flatMap(({ name, parts }) => parts === undefined ? [] : `Parts of ${name}: ${parts.join(', ')}`),
    `Contenders: ${entrantNames.join(', ')}`,
    'Rows (those with * only if they are named):',
    ...workloads.map(({ name, title, isExtra = false }) => `  ${`${name}${isExtra ? ' *' : ''}`.padEnd(26)}${title}`)
  ].join('\n')
}

async function measure (options: BenchOptions): Promise<Results> {
  const chosen = choose(options.scenarios)
  const parts = chooseParts(chosen, options.lineup)
  const isForManual = isInManual(options.out)
  if (isForManual) refuseIf(whyTooFewSamples(options.settings), options.out)
  const results = options.resume ? await resumed(options) : await newResults(options)
  await mkdir(dirname(options.out), { recursive: true })
  await build()
  // A bench that was killed may have left something.
  await rm(data, { recursive: true, force: true })
  process.on('exit', () => { rmSync(data, { recursive: true, force: true, maxRetries: 5 }) })

  const names = chosen.map(({ name }) => name)
  await measureRuns(results, names, options, {
    measureOtherCores,
    measureScenario: (name, note) => measureScenario(chosen[names.indexOf(name)]!, parts[names.indexOf(name)]!, options, note),
    save: writeResults,
    log: console.error
  })
  if (isForManual) await writeResults(options.out, results)
  return results
}

function refuseIf (why: string | null, path: string): void {
  if (why !== null) throw new UsageError(`${path} is part of the manual, and is unchanged: ${why}`)
}

async function measureScenario (
  scenario: Scenario, parts: readonly string[], { settings, lineup }: BenchOptions, note: (text: string) => void
): Promise<Row[]> {
  const folder = join(data, scenario.name)
  await mkdir(folder, { recursive: true })
  try {
    return await scenario.measure({ settings, lineup, parts, folder, note })
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** Runs with other settings, or of other sources, cannot be taken together. */
async function resumed (options: BenchOptions): Promise<Results> {
  const { settings, lineup } = options
  const out = draftOf(options.out)
  if (!existsSync(out)) throw new UsageError(`--resume: there is no ${out}`)
  const results = await readResults(out)
  if (JSON.stringify(results.settings) !== JSON.stringify(settings)) throw new UsageError(`${out} was measured with other settings`)
  if (JSON.stringify(results.lineup) !== JSON.stringify(lineup)) throw new UsageError(`${out} was measured with other rows or contenders`)
  const now = await commit()
  if (results.commit !== now) throw new UsageError(`${out} was measured at ${results.commit}, and these sources are ${now}`)
  return results
}

function choose (names: readonly string[]): readonly Scenario[] {
  for (const name of names) {
    if (!scenarios.some((scenario) => scenario.name === name)) throw new UsageError(`no scenario is called ${name}: there are ${scenarios.map(({ name }) => name).join(', ')}`)
  }
  return names.length === 0 ? scenarios : scenarios.filter(({ name }) => names.includes(name))
}

async function show (results: Results, path: string): Promise<void> {
  console.log(report(results, scenarios))
  const tables = surveyTables(results)
  for (const table of Object.values(tables)) console.log(`\n${table}`)
  console.log(`\nresults: ${path}`)
  const { commit, begun, machine } = results
  const caption = `commit ${commit ?? 'unknown'}, ${begun.slice(0, 10)}, ${machine.processors}, three nodes each`
  const chart = results.lineup.cacheBytes === undefined ? drawChart(results.runs, caption) : null
  const chartPath = `${path.replace(/\.json$/, '')}.svg`
  if (isInManual(chartPath)) refuseIf(whyNotForManual(results), chartPath)
  if (isInManual(path)) await writeSurveyTables(tables)
  if (chart === null) {
    // That of an earlier run would pass for this one's.
    await rm(chartPath, { force: true })
  } else {
    await writeFile(chartPath, chart)
    console.log(`chart: ${chartPath}`)
  }
}
