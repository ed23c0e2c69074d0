import { setTimeout as delay } from 'node:timers/promises'
import type { RateRow } from '../checkout/rows.ts'
import { checkoutRowName, rateRows, strictRow, styles, tripRows } from '../checkout/rows.ts'
import type { System } from '../checkout/systems.ts'
import { withSystems } from '../checkout/systems.ts'
import { Child } from '../child.ts'
import { orderOf } from '../compare/rounds.ts'
import { DelayProxy } from '../delay-proxy.ts'
import { sum } from '../measure-load.ts'
import { pgPackage } from '../peer-packages.ts'
import type { CheckoutLoad, ShopMethods } from '../processes/shop-client.ts'
import type { RequestMethods } from '../processes/shop-requests.ts'
import type { Style } from '../processes/shop.ts'
import { median, medianRatio, spreadOf } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

/** One way to run a row, and its checkouts a second in each round. */
interface Contender {
  system: System
  style: Style
  /** Of all processes together. */
  connections: number
  rates: number[]
  /** A demoted member makes writes look cheaper than they are. */
  demotedRounds: number
}

const writesPerCheckout = 5
/** Much longer than a commit, so that the answers to calls which were sent together count as one round trip. */
const tripDelayMs = 40

export const checkout: Scenario = {
  name: 'checkout',
  title: "A shop's checkout",
  about: 'One transaction reads a customer, takes three of 10,000 products from the stock, inserts an order with two indexes, and adds a job: ' +
    `through clients of three nodes, and on PostgreSQL with two synchronous standbys (${pgPackage}, prepared statements, ` +
    'the faster of two pool sizes). "PostgreSQL" awaits each statement, and "pipelined" sends the whole transaction at once. ' +
    'Rates are medians of alternating rounds, and ratios are medians of those of each round. Stock, orders and jobs are verified.',
  parts: [...rateRows.map(({ part }) => part), 'strict', 'trips'],
  columns: [
    { key: 'perSecond', title: 'checkouts/s', digits: 0 },
    { key: 'spreadPercent', title: 'spread %', digits: 0 },
    { key: 'postgres', title: 'PostgreSQL', digits: 0 },
    { key: 'postgresRatio', title: 'x PostgreSQL', digits: 2, range: true },
    { key: 'pipelined', title: 'pipelined', digits: 0 },
    { key: 'pipelinedRatio', title: 'x pipelined', digits: 2, range: true },
    { key: 'gain', title: 'tree / this', digits: 2, range: true },
    { key: 'plain', title: 'plain tables', digits: 0 },
    { key: 'strictCost', title: 'plain / strict', digits: 2, range: true },
    { key: 'demotedRounds', title: 'INVALID rounds: a member was demoted', digits: 0 },
    { key: 'trips', title: 'round trips', digits: 0, range: true }
  ],
  async measure (bench) {
    const chosen = rateRows.filter(({ part }) => bench.parts.includes(part))
    const requests = await Child.start<RequestMethods>('shop-requests', {})
    try {
      return await withSystems(bench, Math.max(1, ...chosen.map(({ processes }) => processes)), async systems => {
        const rows: Row[] = []
        if (chosen.length > 0) await warmUp(bench, systems)
        for (const row of chosen) rows.push(...await measureRates(bench, row, systems, requests))
        if (bench.parts.includes('strict')) rows.push(...await measureStrict(bench, systems[0]!))
        if (bench.parts.includes('trips')) {
          bench.note('round trips')
          for (const system of systems.filter(isOurs)) rows.push(...await countTrips(system))
        }
        bench.note('verifying')
        return rows
      })
    } finally {
      await requests.kill()
    }
  }
}

function isOurs ({ config }: System): boolean {
  return config.system === 'quorum-level'
}

async function runCheckouts (system: System, client: Child<ShopMethods>, load: CheckoutLoad, count: number): Promise<void> {
  await client.call('run', load, count)
  system.checkouts += count
}

/** V8 optimises each process by itself, after a number of calls. */
async function warmUp ({ settings, note }: Bench, systems: System[]): Promise<void> {
  note('warming up')
  const count = Math.ceil(settings.warmUpWrites / writesPerCheckout / styles.length)
  for (const system of systems) {
    for (const style of styles) {
      const load = { callers: 8, isHot: false, options: { style, poolSize: 8 } }
      await Promise.all(system.clients.map(client => runCheckouts(system, client, load, count)))
    }
  }
}

async function measureRates ({ settings, note }: Bench, row: RateRow, systems: System[], requests: Child<RequestMethods>): Promise<Row[]> {
  note(row.title)
  const contenders = systems.flatMap(system => styles.flatMap(style =>
    (isOurs(system) ? [row.processes] : row.poolSizes).map((connections): Contender => ({ system, style, connections, rates: [], demotedRounds: 0 }))))
  // Round 0 opens the connections, and warms up what only this row runs.
  for (let round = 0; round <= settings.checkoutRounds; round++) {
    for (const contender of orderOf(contenders, round)) {
      const rate = await measureRound(row, contender, requests, settings.checkoutMs)
      if (round === 0) continue
      contender.rates.push(rate)
      if (await contender.system.cluster?.areAllLive() === false) contender.demotedRounds++
    }
  }
  return contenders.filter(({ system }) => isOurs(system)).map(contender => ({
    name: checkoutRowName(row.title, contender.style, contender.system.commit),
    values: compareRates(contender, contenders)
  }))
}

async function measureRound (row: RateRow, { system, style, connections }: Contender, requests: Child<RequestMethods>, ms: number): Promise<number> {
  const { callers, isHot, isHttp, processes } = row
  const load = { callers: callers / processes, isHot, options: { style, poolSize: connections / processes } }
  const rates = await Promise.all(system.clients.slice(0, processes).map(async client =>
    isHttp ? await requests.call('rate', await client.call('httpPort'), load, ms) : await client.call('rate', load, ms)))
  const checkouts = sum(rates.map(({ calls }) => calls))
  system.checkouts += checkouts
  // The round lasts until the slowest process has finished. A sum of rates would hide a process that the others have starved.
  return checkouts / Math.max(...rates.map(({ calls, perSecond }) => calls / perSecond))
}

/** This tree is the first system in `all`. */
function compareRates ({ system, style, rates, demotedRounds }: Contender, all: Contender[]): Row['values'] {
  const values: Row['values'] = { perSecond: median(rates), spreadPercent: spreadOf(rates), ...demotedRounds > 0 && { demotedRounds } }
  const peers = all.filter(each => !isOurs(each.system)).sort((a, b) => median(b.rates) - median(a.rates))
  for (const [key, peerStyle] of [['postgres', 'sequential'], ['pipelined', 'concurrent']] as const) {
    const fastest = peers.find(each => each.style === peerStyle)
    if (fastest === undefined) continue
    values[key] = median(fastest.rates)
    values[`${key}Ratio`] = medianRatio(rates, fastest.rates)
    values[`${key}Connections`] = fastest.connections
  }
  if (system.commit !== undefined) values.gain = medianRatio(all.find(each => each.style === style)!.rates, rates)
  return values
}

/** One client runs both on the same rows, so only the declarations of its tables differ. */
async function measureStrict ({ settings, note }: Bench, system: System): Promise<Row[]> {
  const { title, callers, isHot } = strictRow
  note(title)
  const client = system.clients[0]!
  const rows: Row[] = []
  for (const style of styles) {
    const contenders = [false, true].map(isStrict => ({ load: { callers, isHot, options: { style, poolSize: 1, isStrict } }, rates: [] as number[] }))
    for (const { load } of contenders) await runCheckouts(system, client, load, Math.ceil(settings.warmUpWrites / writesPerCheckout / styles.length))
    let demotedRounds = 0
    for (let round = 0; round < settings.checkoutRounds; round++) {
      for (const { load, rates } of orderOf(contenders, round)) {
        const { calls, perSecond } = await client.call('rate', load, settings.checkoutMs)
        system.checkouts += calls
        rates.push(perSecond)
        if (await system.cluster?.areAllLive() === false) demotedRounds++
      }
    }
    const [plain, strict] = contenders.map(({ rates }) => rates) as [number[], number[]]
    const values = { perSecond: median(strict), spreadPercent: spreadOf(strict), plain: median(plain), strictCost: medianRatio(plain, strict) }
    rows.push({ name: checkoutRowName(title, style), values: { ...values, ...demotedRounds > 0 && { demotedRounds } } })
  }
  return rows
}

async function countTrips (system: System): Promise<Row[]> {
  const proxy = await DelayProxy.before(system.config.port)
  let client: Child<ShopMethods> | undefined
  try {
    client = await Child.start<ShopMethods>('shop-client', { ...system.config, port: proxy.port })
    proxy.delayMs = tripDelayMs
    const rows: Row[] = []
    for (const { title, callers, isHot } of tripRows) {
      for (const style of styles) {
        const load = { callers, isHot, options: { style, poolSize: 1 } }
        // The count leaves out what only a client's first checkout reads, and late answers to earlier calls.
        await runCheckouts(system, client, load, 1)
        await delay(3 * tripDelayMs)
        const before = proxy.roundTrips
        await runCheckouts(system, client, load, callers)
        if (proxy.roundTrips === before) throw new Error('the client has not called through the proxy')
        rows.push({ name: checkoutRowName(title, style, system.commit), values: { trips: proxy.roundTrips - before } })
      }
    }
    return rows
  } finally {
    await client?.kill()
    proxy.close()
  }
}
