/** Warms up the shops of the scenarios `checkout`, `embedded`, `lists` and `misses`, and measures their rates in alternating rounds. */
import { Child } from '../child.ts'
import { cpuMs, hasCpuTimes, untilQuiet } from '../compare/cpu.ts'
import { orderOf } from '../compare/rounds.ts'
import { sum } from '../measure-load.ts'
import type { Rate } from '../processes/remote.ts'
import type { ShopLoad } from '../processes/shop-load.ts'
import type { RequestMethods } from '../processes/shop-requests.ts'
import type { Style } from '../processes/shop.ts'
import { median, medianRatio, spreadOf } from '../report/statistics.ts'
import type { Bench, Column, Row } from '../scenario.ts'
import type { RateRow } from './rows.ts'
import { checkoutRowName, stylesOf } from './rows.ts'
import type { System } from './systems.ts'
import { areAllLive, isOurs, pidsOf } from './systems.ts'

/** One way to run a row, and its requests a second in each round. */
interface Contender {
  system: System
  style: Style
  /** Of all processes together. */
  connections: number
  rates: number[]
  /** The CPU time of its Node.js processes for one request, in each round. */
  cpuUs: number[]
  /** A demoted member makes writes look cheaper than they are. */
  demotedRounds: number
}

type Callers = Child<RequestMethods>

/** Of all processes of a system. With few callers, few requests share a commit, so the code of a commit is warmed up too. */
const warmUpCallers = 12

export const peerColumns: readonly Column[] = [
  { key: 'spreadPercent', title: 'spread %', digits: 0 },
  { key: 'cpuUs', title: 'CPU µs', digits: 0 },
  { key: 'cpuRatio', title: 'CPU: tree / this', digits: 2, range: true },
  { key: 'postgres', title: 'PostgreSQL', digits: 0 },
  { key: 'postgresRatio', title: 'x PostgreSQL', digits: 2, range: true },
  { key: 'pipelined', title: 'pipelined', digits: 0 },
  { key: 'pipelinedRatio', title: 'x pipelined', digits: 2, range: true }
]

export const demotedColumn: Column = { key: 'demotedRounds', title: 'INVALID rounds: a member was demoted', digits: 0 }

/** The columns of the scenarios whose HTTP servers each hold a member. */
export const webColumns: readonly Column[] = [
  { key: 'perSecond', title: 'requests/s', digits: 0 },
  ...peerColumns,
  { key: 'gain', title: 'this tree / that commit', digits: 2 },
  demotedColumn
]

/** This tree is the first of the systems. */
export async function measureRates (bench: Bench, rateRows: readonly RateRow[], systems: System[]): Promise<Row[]> {
  const callers = await Child.start<RequestMethods>('shop-requests', {})
  try {
    await warmUp(bench, rateRows, systems, callers)
    const rows: Row[] = []
    for (const row of rateRows) rows.push(...await measureRow(bench, row, systems, callers))
    return rows
  } finally {
    await callers.kill()
  }
}

/** V8 optimises each process by itself, after a number of calls. So each process of each system answers the same number of requests. */
async function warmUp ({ settings, note }: Bench, rows: readonly RateRow[], systems: System[], callers: Callers): Promise<void> {
  const isHttp = rows.some(row => row.isHttp)
  for (const [request, styles] of new Map(rows.map(row => [row.warmUp ?? row.request, stylesOf(row)]))) {
    const count = Math.ceil(settings.warmUpRequests / styles.length)
    note(`warming up: ${request}`)
    for (const system of systems) {
      const each = Math.ceil(warmUpCallers / system.clients.length)
      for (const style of styles) {
        const load = { request, callers: each, isHot: false, options: { style, poolSize: each } }
        await Promise.all(system.clients.map(client => drive({ system, clients: [client], load, ...isHttp && { callers } }, 'run', count)))
      }
    }
  }
}

async function measureRow ({ settings, note }: Bench, row: RateRow, systems: System[], callers: Callers): Promise<Row[]> {
  note(row.title)
  const contenders = systems.flatMap(system => stylesOf(row).flatMap(style =>
    (isOurs(system) ? [row.processes] : row.poolSizes).map((connections): Contender => ({ system, style, connections, rates: [], cpuUs: [], demotedRounds: 0 }))))
  const driveOf = ({ system, style, connections }: Contender): Drive => ({
    system,
    clients: system.clients.slice(0, row.processes),
    load: { request: row.request, callers: row.callers, isHot: row.isHot, options: { style, poolSize: connections / row.processes } },
    ...row.isHttp && { callers }
  })
  for (const system of row.requestsBefore === undefined ? [] : systems) {
    await drive(driveOf(contenders.findLast(each => each.system === system)!), 'run', row.requestsBefore!)
  }
  // These requests open the connections, and warm up what only this row runs. A lone caller takes far longer for each.
  const count = Math.ceil(settings.warmUpRequests / (row.callers === 1 ? 20 : 6))
  for (const contender of contenders) await drive(driveOf(contender), 'run', count)
  await untilQuiet(systems.flatMap(pidsOf))
  for (let round = 0; round < settings.checkoutRounds; round++) {
    for (const contender of orderOf(contenders, round)) {
      if (row.isVacuumed === true && !isOurs(contender.system)) await contender.system.clients[0]!.call('vacuumCatalog')
      const usedMs = (): number => hasCpuTimes ? sum(pidsOf(contender.system).map(cpuMs)) : 0
      const before = usedMs()
      const { calls, perSecond } = await drive(driveOf(contender), 'rate', settings.checkoutMs)
      // The CPU time includes what the round has deferred, such as a compaction.
      await untilQuiet(systems.flatMap(pidsOf))
      contender.rates.push(perSecond)
      contender.cpuUs.push((usedMs() - before) * 1000 / calls)
      if (!await areAllLive(contender.system)) contender.demotedRounds++
    }
  }
  return contenders.filter(({ system }) => isOurs(system)).map(contender => ({
    name: checkoutRowName(row.title, contender.style, contender.system.commit),
    values: compareRates(contender, contenders)
  }))
}

interface Drive {
  system: System
  /** The processes among which the load is divided. */
  clients: System['clients']
  load: ShopLoad
  /** Absent if the processes call themselves, without HTTP. */
  callers?: Callers
}

/** Makes requests for `amount` milliseconds (`rate`), or `amount` requests (`run`). */
async function drive ({ system, clients, load, callers }: Drive, method: 'rate' | 'run', amount: number): Promise<Rate> {
  const share = method === 'run' ? Math.ceil(amount / clients.length) : amount
  const rates: Rate[] = callers === undefined
    ? await Promise.all(clients.map(client => client.call(method, { ...load, callers: load.callers / clients.length }, share)))
    : [await callers.call(method, await Promise.all(clients.map(client => client.call('httpPort'))), load, amount)]
  const requests = sum(rates.map(({ calls }) => calls))
  if (load.request === 'checkout') system.checkouts += requests
  // The round lasts until the slowest process has finished. A sum of rates would hide a process that the others have starved.
  return { calls: requests, perSecond: requests / Math.max(...rates.map(({ calls, perSecond }) => calls / perSecond)) }
}

/** This tree is the first system in `all`. */
function compareRates ({ system, style, rates, cpuUs, demotedRounds }: Contender, all: Contender[]): Row['values'] {
  const values: Row['values'] = { perSecond: median(rates), spreadPercent: spreadOf(rates), ...demotedRounds > 0 && { demotedRounds } }
  const peers = all.filter(each => !isOurs(each.system)).sort((a, b) => median(b.rates) - median(a.rates))
  for (const [key, peerStyle] of [['postgres', 'sequential'], ['pipelined', 'concurrent']] as const) {
    const fastest = peers.find(each => each.style === peerStyle)
    if (fastest === undefined) continue
    values[key] = median(fastest.rates)
    values[`${key}Ratio`] = medianRatio(rates, fastest.rates)
    values[`${key}Connections`] = fastest.connections
  }
  const tree = all.find(each => each.style === style)!
  if (system.commit !== undefined) values.gain = medianRatio(tree.rates, rates)
  if (hasCpuTimes) values.cpuUs = median(cpuUs)
  if (hasCpuTimes && system.commit !== undefined) values.cpuRatio = medianRatio(tree.cpuUs, cpuUs)
  return values
}
