import { cpSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { exampleLibraries, testedLibraries } from '../../support/standby/project.ts'
import { Child } from '../child.ts'
import { orderOf } from '../compare/rounds.ts'
import { installPackage, searchIndexPackage } from '../peer-packages.ts'
import type { ExistingConfig, ExistingMethods, LibraryName } from '../processes/existing.ts'
import { median, medianRatio } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

type Program = Child<ExistingMethods>
type Start = (name: string, config?: Partial<ExistingConfig>) => Promise<Program>

const host = '127.0.0.1'
const CALLERS = [1, 32] as const
const titles: Record<LibraryName, string> = {
  put: 'put',
  'y-leveldb': 'y-leveldb, storeUpdate()',
  aedes: 'Aedes, a message with QoS 2',
  'search-index': 'search-index, PUT()'
}

/** Starts three processes as docs/locks.md does, and returns the active one, which is the coordinator. */
async function startCluster (start: Start): Promise<Program> {
  const ports = await freePorts(3)
  const shared = { host, peers: ports.map(port => `${host}:${port}`), secret: 'a secret for this bench only', autopilot: { members: 3 } }
  const members = await Promise.all(ports.map((port, i) => start(`db${i}`, { replicator: { ...shared, name: `db${i}`, port } })))
  for (;; await delay(100)) {
    const stats = await Promise.all(members.map(member => member.call('stats')))
    const active = members[stats.findIndex(({ isCoordinator, live }) => isCoordinator && live.length === 3)]
    if (active === undefined) continue
    await active.call('queue', true)
    for (const member of members) if (member !== active) await member.call('queue', false)
    return active
  }
}

/** `programs`: local, synced and fenced. All make the same number of calls, since some libraries slow down as their data grow. */
async function measureLibrary ({ settings, note }: Bench, name: LibraryName, programs: readonly Program[], start: Start): Promise<Row[]> {
  const { rounds, libraryCalls, warmUpWrites } = settings
  const ports = await freePorts(programs.length)
  const drivers = await Promise.all(programs.map(async (program, i) => {
    if (!await program.call('start', name, ports[i]!)) return program
    const remote = await start(`callers-${i}`)
    await remote.call('connect', ports[i]!, Math.max(...CALLERS))
    return remote
  }))
  const warmUpCalls = Math.ceil(warmUpWrites / (name === 'put' ? 1 : 5))
  for (const driver of drivers) await driver.call('run', 1, warmUpCalls)

  const rows: Row[] = []
  for (const callers of CALLERS) {
    const series = drivers.map(driver => ({ driver, rates: [] as number[] }))
    for (let round = 0; round < rounds; round++) {
      // A demoted member would make writes look cheaper than they are.
      while ((await programs.at(-1)!.call('stats')).live.length < 3) await delay(100)
      for (const { driver, rates } of orderOf(series, round)) rates.push(await driver.call('run', callers, libraryCalls))
    }
    const [local = [], synced = [], fenced = []] = series.map(({ rates }) => rates)
    const ratios = { toLocal: medianRatio(local, fenced), toSynced: medianRatio(synced, fenced) }
    rows.push({
      name: `${titles[name]}, ${callers} at a time`,
      values: { local: median(local), synced: median(synced), fenced: median(fenced), ...ratios }
    })
    note(`${rows.at(-1)!.name}: ${ratios.toLocal.toFixed(1)} times slower`)
  }

  const acknowledged = warmUpCalls + CALLERS.length * rounds * libraryCalls
  const counts = await Promise.all(programs.map(program => program.call('count')))
  if (counts.some(count => count !== acknowledged)) throw new Error(`${name} has acknowledged ${acknowledged} items, and stored ${counts.join(', ')}`)
  return rows
}

export const existing: Scenario = {
  name: 'existing',
  title: 'Existing programs',
  about: 'Each library runs on its own local LevelDB, on that with sync: true, and under runActive() on the coordinator of three processes. ' +
    'The three take turns. Each call stores one new item; the callers of Aedes are in another process. Ratios are medians of the rounds.',
  parts: Object.keys(titles),
  columns: [
    { key: 'local', title: 'local /s', digits: 0 },
    { key: 'synced', title: 'with sync /s', digits: 0 },
    { key: 'fenced', title: 'runActive() /s', digits: 0 },
    { key: 'toLocal', title: 'times slower than local', digits: 1, range: true },
    { key: 'toSynced', title: 'than with sync', digits: 1, range: true }
  ],
  async measure (bench) {
    const installed = installPackage(searchIndexPackage, bench.note, ...exampleLibraries(), ...testedLibraries)
    cpSync('examples/standby', join(installed, 'example'), { recursive: true })
    const started: Program[] = []
    const start: Start = async (name, config) => {
      const folder = join(bench.folder, name)
      mkdirSync(folder)
      const program = await Child.start<ExistingMethods>('existing', { installed, folder, ...config })
      started.push(program)
      return program
    }
    try {
      const programs = [await start('local'), await start('synced', { sync: true }), await startCluster(start)]
      const rows: Row[] = []
      for (const name of bench.parts) rows.push(...await measureLibrary(bench, name as LibraryName, programs, start))
      return rows
    } finally {
      await Promise.all(started.reverse().map(program => program.kill()))
    }
  }
}
