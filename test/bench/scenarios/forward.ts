import { once } from 'node:events'
import { connect } from 'node:net'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { Child } from '../child.ts'
import { cpuMs, hasCpuTimes, untilQuiet } from '../compare/cpu.ts'
import { orderOf } from '../compare/rounds.ts'
import { sum } from '../measure-load.ts'
import { dynalitePackage, installPackage } from '../peer-packages.ts'
import type { OriginMethods } from '../processes/origin.ts'
import { median, medianRatio } from '../report/statistics.ts'
import type { Proxy } from '../run/nginx.ts'
import { startNginx } from '../run/nginx.ts'
import type { Place } from '../run/systems.ts'
import { bundlePreload, Supervised } from '../run/systems.ts'
import { Table } from '../run/table.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

const REQUEST = Buffer.from('GET /a/small/reply HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n')

/** `share` is that of `--forward-requests`, and `atMost` the target for the ratio of CPU times. */
export const forwardRequests = [
  { name: 'request, 32 callers', callers: 32, perConnection: Infinity, share: 1, atMost: 2.5 },
  { name: 'request, 1 caller', callers: 1, perConnection: Infinity, share: 0.25, atMost: 2.5 },
  { name: 'connection, 8 callers', callers: 8, perConnection: 1, share: 0.05, atMost: undefined }
] as const
export const forwardMachines = ['active', 'standby'] as const
/** The first is a link of 1 Gbit/s. */
export const forwardDownloads = [{ name: 'download at 125 MB/s', rate: 125 }, { name: 'unlimited download', rate: Infinity }] as const

type Figures = Record<string, number>

/** Sends each request after the previous reply, which is one segment. */
async function call (port: number, requests: number): Promise<void> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true })
  let replies = 0
  socket.on('data', () => { ++replies < requests ? socket.write(REQUEST) : socket.end() }).write(REQUEST)
  await once(socket, 'close')
  if (replies !== requests) throw new Error(`${replies} replies to ${requests} requests`)
}

/** Lets the proxies take turns, after a round that warms up. Returns each one's series of a figure. */
async function inTurns (rounds: number, proxies: readonly Proxy[], round: (proxy: Proxy) => Promise<Figures>): Promise<(key: string) => number[][]> {
  const series = proxies.map(proxy => ({ proxy, figures: [] as Figures[] }))
  for (let i = 0; i <= rounds; i++) {
    for (const { proxy, figures } of orderOf(series, i)) {
      await untilQuiet(proxies.flatMap(({ pids }) => pids))
      figures.push(await round(proxy))
    }
  }
  return key => series.map(({ figures }) => figures.slice(1).map(one => one[key]!))
}

async function requestRows ({ settings, note }: Bench, proxies: readonly Proxy[]): Promise<Row[]> {
  const rows: Row[] = []
  for (const { name, callers, perConnection, share } of forwardRequests) {
    const each = Math.ceil(share * settings.forwardRequests / callers)
    const seriesOf = await inTurns(settings.rounds, proxies, async ({ port }) => {
      const spent = (): number[] => proxies.map(({ pids }) => sum(pids.map(cpuMs)))
      const [before, began] = [spent(), performance.now()]
      await Promise.all(Array.from({ length: callers }, async () => {
        for (let left = each; left > 0; left -= perConnection) await call(port, Math.min(left, perConnection))
      }))
      return { ms: performance.now() - began, ...Object.fromEntries(spent().map((ms, i) => [`cpu${i}`, ms - before[i]!])) }
    })
    const durations = seriesOf('ms')
    const [nginx = [], ...ours] = proxies.map((_, i) => {
      const cpu = seriesOf(`cpu${i}`)
      // A node has its heartbeats behind nginx too. Their share of a core shows during nginx's turns.
      const idleShare = i === 0 ? 0 : sum(cpu[0]!) / sum(durations[0]!)
      return cpu[i]!.map((ms, round) => 1000 * (ms - idleShare * durations[i]![round]!) / (each * callers))
    })
    for (const [i, micros] of ours.entries()) {
      const values = { nginxMicros: median(nginx), micros: median(micros), ratio: medianRatio(micros, nginx) }
      rows.push({ name: `${name}, ${forwardMachines[i]}`, values })
      note(`${name}, ${forwardMachines[i]}: ${values.ratio.toFixed(2)} times the CPU of nginx`)
    }
  }
  return rows
}

async function downloadRows ({ settings, note }: Bench, proxies: readonly Proxy[], origin: Child<OriginMethods>, system: Supervised): Promise<Row[]> {
  const table = await Table.create(system.port)
  await table.run(system.port, 'PutItem', 8, settings.warmUpRequests)
  const writes = Math.ceil(settings.runRequests / 4)
  const rows: Row[] = []
  for (const { name, rate } of forwardDownloads) {
    const seriesOf = await inTurns(settings.rounds, proxies, async ({ port }) => {
      await system.untilAllLive()
      await origin.call('startDownload', port, rate)
      const began = performance.now()
      await table.run(system.port, 'PutItem', 1, writes)
      return { writes: 1000 * writes / (performance.now() - began), ...await origin.call('endDownload') }
    })
    const [[nginxWrites = [], ourWrites = []], [nginxRates = [], ourRates = []]] = [seriesOf('writes'), seriesOf('rate')]
    const writesRatio = medianRatio(ourWrites, nginxWrites)
    rows.push({ name, values: { nginxWrites: median(nginxWrites), writes: median(ourWrites), writesRatio, nginxRate: median(nginxRates), rate: median(ourRates) } })
    note(`${name}: ${writesRatio.toFixed(2)} times the writes beside nginx`)
  }
  await table.verify(system.port)
  return rows
}

export const forward: Scenario = {
  name: 'forward',
  title: 'Forwarding',
  about: 'Three supervisors run dynalite, and forward a port to a server that only sends 100 bytes or a download. So does nginx, in turn with them. ' +
    "The CPU time is that of nginx's workers, or of the supervisor at which the callers arrive, less what it uses while idle. During a download through the active " +
    "machine's port, one caller writes to dynalite directly.",
  columns: [
    { key: 'nginxMicros', title: 'nginx CPU µs', digits: 1 },
    { key: 'micros', title: '--forward µs', digits: 1 },
    { key: 'ratio', title: 'ratio', digits: 2, range: true },
    { key: 'nginxWrites', title: 'nginx writes/s', digits: 0 },
    { key: 'writes', title: '--forward writes/s', digits: 0 },
    { key: 'writesRatio', title: 'ratio of writes', digits: 2, range: true },
    { key: 'nginxRate', title: 'nginx MB/s', digits: 0 },
    { key: 'rate', title: '--forward MB/s', digits: 0 }
  ],
  async measure (bench) {
    const { folder, note } = bench
    if (!hasCpuTimes) {
      note('the CPU time of requests needs Linux')
      return []
    }
    bundlePreload()
    const place: Place = { installed: installPackage(dynalitePackage, note), folder, started: [] }
    try {
      const origin = await Child.start<OriginMethods>('origin', {})
      place.started.push(origin)
      const target = await origin.call('listen')
      const nginx = await startNginx(place, target)
      const ports = await freePorts(3)
      const system = await Supervised.start(place, ports.map(port => ['--forward', `${port}:${target}`]))
      const [active, standby] = system.supervisors.map(({ index, pid }): Proxy => ({ port: ports[index]!, pids: [pid] })) as [Proxy, Proxy]
      return [...await requestRows(bench, [nginx, active, standby]), ...await downloadRows(bench, [nginx, active], origin, system)]
    } finally {
      await Promise.all(place.started.map(process => process.kill()))
    }
  }
}
