import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { root } from '../../support/folders.ts'
import { scratch } from '../build.ts'
import { cpuMs, hasCpuTimes, untilQuiet } from '../compare/cpu.ts'
import { orderOf } from '../compare/rounds.ts'
import { sum } from '../measure-load.ts'
import { dynalitePackage, installPackage } from '../peer-packages.ts'
import { bytesOf, numberedKey, valueOf } from '../processes/entries.ts'
import { median, medianRatio } from '../report/statistics.ts'
import type { Place, System } from '../run/systems.ts'
import { command, startEmbedded, startPlain, Supervised } from '../run/systems.ts'
import type { Action } from '../run/table.ts'
import { Table } from '../run/table.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

const VALUE_BYTES = 1000
const BATCH_ENTRIES = 1000

/** `share` is that of `--run-requests`, and `atMost` the target for the ratio of CPU times. */
export const runRequests = [
  { name: 'write, 8 callers', action: 'PutItem', callers: 8, share: 1, atMost: 1.2 },
  { name: 'read, 8 callers', action: 'GetItem', callers: 8, share: 2, atMost: 1.5 },
  { name: 'write, 1 caller', action: 'PutItem', callers: 1, share: 0.25, atMost: 1.2 },
  { name: 'read, 1 caller', action: 'GetItem', callers: 1, share: 1, atMost: 1.5 }
] as const

interface Contender { readonly system: System, readonly table: Table }

async function roundOf ({ system, table }: Contender, action: Action, callers: number, requests: number): Promise<{ micros: number, rate: number }> {
  const spent = (): number => sum(system.pids.map(cpuMs))
  await system.untilAllLive()
  await untilQuiet(system.pids)
  const [before, began] = [spent(), performance.now()]
  await table.run(system.port, action, callers, requests)
  const rate = 1000 * requests / (performance.now() - began)
  await untilQuiet(system.pids)
  return { micros: 1000 * (spent() - before) / requests, rate }
}

async function costsOf ({ settings, note }: Bench, place: Place, supervised: Contender): Promise<Row[]> {
  const contenders = []
  for (const start of [startPlain, startEmbedded]) {
    const system = await start(place)
    contenders.push({ system, table: await Table.create(system.port) })
  }
  contenders.push(supervised)

  const rows: Row[] = []
  for (const { name, action, callers, share } of runRequests) {
    const requests = Math.ceil(share * settings.runRequests)
    for (const contender of contenders) await roundOf(contender, action, callers, callers === 1 ? requests : Math.ceil(share * settings.warmUpRequests))
    const series = contenders.map(contender => ({ contender, micros: [] as number[], rates: [] as number[] }))
    for (let round = 0; round < settings.rounds; round++) {
      for (const { contender, micros, rates } of orderOf(series, round)) {
        const figures = await roundOf(contender, action, callers, requests)
        micros.push(figures.micros)
        rates.push(figures.rate)
      }
    }
    const values: Row['values'] = { ratio: medianRatio(series[2]!.micros, series[1]!.micros) }
    for (const [i, key] of ['plain', 'embedded', 'run'].entries()) {
      values[`${key}Micros`] = median(series[i]!.micros)
      values[`${key}Rate`] = median(series[i]!.rates)
    }
    rows.push({ name, values })
    note(`${name}: ${values.ratio!.toFixed(2)} times the CPU of runActive()`)
  }
  for (const { system, table } of contenders) await table.verify(system.port)
  return rows
}

async function takeoversOf ({ settings: { repeats, freezes }, note }: Bench, system: Supervised, table: Table): Promise<Row[]> {
  const rows: Row[] = []
  for (const [name, signal, count] of [['kill', 'SIGKILL', repeats], ['freeze', 'SIGSTOP', freezes]] as const) {
    const times = []
    while (times.length < count) {
      // A restarted standby queues meanwhile. The fault falls anywhere between two heartbeats.
      await delay(3000 + 200 * Math.random())
      times.push(await system.fail(signal, port => table.run(port, 'PutItem', 1, 1)))
    }
    const started = times.map(({ startedMs }) => startedMs)
    note(`${name}: started after ${started.map(Math.round).join(', ')} ms`)
    rows.push({ name, values: { startedMs: median(started), maxMs: Math.max(...started), answersMs: median(times.map(({ answersMs }) => answersMs)) } })
  }
  await table.verify(system.port)
  return rows
}

async function adoptionOf ({ settings, folder }: Bench): Promise<Row> {
  const cwd = join(folder, 'adoption')
  mkdirSync(cwd)
  const db = new ClassicLevel(join(cwd, 'data'))
  let entries = 0
  while (bytesOf(entries, VALUE_BYTES) < settings.adoptMegabytes * 1e6) {
    await db.batch(Array.from({ length: BATCH_ENTRIES }, () => ({ type: 'put', key: numberedKey(entries++), value: valueOf(VALUE_BYTES) })))
  }
  await db.close()
  const began = performance.now()
  // The shell's `times` prints its own CPU time, and then that of its children.
  const words = ['-c', '"$@" >/dev/null && times', 'sh', process.execPath, command, 'adopt', 'node', '--level', 'data']
  const times = execFileSync('sh', words, { cwd, encoding: 'utf8', stdio: 'pipe' })
  const cpuSeconds = sum([...times.matchAll(/(\d+)m([\d.]+)s/g)].map(([, minutes, seconds]) => 60 * Number(minutes) + Number(seconds)))
  const gigabytes = bytesOf(entries, VALUE_BYTES) / 1e9
  return { name: 'adopt', values: { cpuPerGigabyte: cpuSeconds / gigabytes, secondsPerGigabyte: (performance.now() - began) / 1000 / gigabytes } }
}

export const run: Scenario = {
  name: 'run',
  title: 'An unmodified program',
  about: 'dynalite on its own LevelDB, under runActive() on three processes, and under quorum-level run on three supervisors. The three take turns. ' +
    'The CPU time of a request is that of all processes but the callers; the ratio is of run to runActive(). A takeover lasts from SIGKILL or ' +
    'SIGSTOP of the active supervisor and its program until another logs program-started, and until dynalite has answered a write.',
  parts: ['run-costs', 'run-takeover', 'run-adopt'],
  columns: [
    { key: 'plainMicros', title: 'plain CPU µs', digits: 0 },
    { key: 'embeddedMicros', title: 'runActive() µs', digits: 0 },
    { key: 'runMicros', title: 'run µs', digits: 0 },
    { key: 'ratio', title: 'ratio', digits: 2, range: true },
    { key: 'plainRate', title: 'plain /s', digits: 0 },
    { key: 'embeddedRate', title: 'runActive() /s', digits: 0 },
    { key: 'runRate', title: 'run /s', digits: 0 },
    { key: 'startedMs', title: 'started ms', digits: 0, range: true },
    { key: 'maxMs', title: 'max ms', digits: 0 },
    { key: 'answersMs', title: 'answers ms', digits: 0 },
    { key: 'cpuPerGigabyte', title: 'CPU s/GB', digits: 1, range: true },
    { key: 'secondsPerGigabyte', title: 's/GB', digits: 1 }
  ],
  async measure (bench) {
    const { parts, folder, note } = bench
    const rows: Row[] = []
    const hasCosts = parts.includes('run-costs') && hasCpuTimes
    if (parts.includes('run-costs') && !hasCpuTimes) note('the CPU time of requests needs Linux')
    if (hasCosts || parts.includes('run-takeover')) {
      execFileSync(process.execPath, ['scripts/build/bundle-preload.js', join(scratch, 'build/lib/run')], { cwd: root })
      const place: Place = { installed: installPackage(dynalitePackage, note), folder, started: [] }
      const others: Place = { ...place, started: [] }
      const end = ({ started }: Place): Promise<unknown> => Promise.all(started.map(process => process.kill()))
      try {
        const system = await Supervised.start(place)
        const table = await Table.create(system.port)
        if (hasCosts) rows.push(...await costsOf(bench, others, { system, table }).finally(() => end(others)))
        if (parts.includes('run-takeover')) rows.push(...await takeoversOf(bench, system, table))
      } finally {
        await end(place)
      }
    }
    return parts.includes('run-adopt') ? [...rows, await adoptionOf(bench)] : rows
  }
}
