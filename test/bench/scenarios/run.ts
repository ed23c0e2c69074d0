import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { sum } from '../measure-load.ts'
import { dynalitePackage, installPackage } from '../peer-packages.ts'
import { bytesOf, numberedKey, valueOf } from '../processes/entries.ts'
import { median } from '../report/statistics.ts'
import type { Place } from '../run/systems.ts'
import { bundlePreload, command, Supervised } from '../run/systems.ts'
import { Table } from '../run/table.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

const VALUE_BYTES = 1000
const BATCH_ENTRIES = 1000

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
  title: 'Takeovers and adoption',
  about: 'dynalite under quorum-level run on three supervisors. A takeover lasts from SIGKILL or SIGSTOP of the active supervisor and its program ' +
    'until another logs program-started, and until dynalite has answered a write.',
  parts: ['run-takeover', 'run-adopt'],
  columns: [
    { key: 'startedMs', title: 'started ms', digits: 0, range: true },
    { key: 'maxMs', title: 'max ms', digits: 0 },
    { key: 'answersMs', title: 'answers ms', digits: 0 },
    { key: 'cpuPerGigabyte', title: 'CPU s/GB', digits: 1, range: true },
    { key: 'secondsPerGigabyte', title: 's/GB', digits: 1 }
  ],
  async measure (bench) {
    const { parts, folder, note } = bench
    const rows: Row[] = []
    if (parts.includes('run-takeover')) {
      bundlePreload()
      const place: Place = { installed: installPackage(dynalitePackage, note), folder, started: [] }
      try {
        const system = await Supervised.start(place)
        rows.push(...await takeoversOf(bench, system, await Table.create(system.port)))
      } finally {
        await Promise.all(place.started.map(process => process.kill()))
      }
    }
    return parts.includes('run-adopt') ? [...rows, await adoptionOf(bench)] : rows
  }
}
