import type { ExchangeReport, NodeReport, Status } from '../../add-ons/monitor/index.ts'
import { describeAbsence } from '../../add-ons/monitor/absence.ts'
import { formatLastContact } from '../../add-ons/monitor/exchanges.ts'
import { counted, decimal, duration, sinceOf, size } from '../../add-ons/monitor/format.ts'
import { describeObservers } from '../../add-ons/monitor/observers.ts'
import { describeState, isKnownToCoordinate } from '../../add-ons/monitor/report.ts'
import { describeLastScrub } from '../../add-ons/monitor/scrub.ts'
import { askMonitor, monitorAt, requestTlsOf } from './ask-monitor.ts'
import { command } from './command.ts'
import { printableInLine } from './printable.ts'
import { tlsOf, tlsOptions } from './tls.ts'
import type { Cell } from './text-table.ts'
import { fitTable, wrap } from './text-table.ts'

/** The width of the output in a pipe or a file. In an outage, the state of a node is several sentences long. */
const PIPE_COLUMNS = 120

export const status = command({
  summary: 'Shows the health of a cluster, as seen by one of its monitors.',
  words: 'URL',
  options: tlsOptions,
  examples: [
    ['status http://db1:9000', 'who is live, who lags, and why'],
    ['status http://db1:9000 --json | jq .health', 'for a script: good, fair or bad']
  ],
  async run ([text = ''], options, output) {
    const tls = tlsOf(options)
    const url = monitorAt(text, tls)
    const status =
      await askMonitor<Status>(url, 'status.json', ['health', 'summary', 'remarks', 'nodes'], requestTlsOf(tls, [url]))
    // Older monitors do not send `exchanges`.
    const { at, health, summary, blockedSince, remarks, nodes, observers, exchanges = [] } = status
    const columns = Number.isFinite(output.columns) ? output.columns : PIPE_COLUMNS
    const table = fitTable(
      ['node', 'state', 'behind', 'pending', 'p99 latency', 'disk free', 'log', 'version', 'last scrub'],
      nodes.map(rowOf),
      columns
    )
    const stopped = nodes.filter(({ state }) => state.startsWith('stopped: '))
    const overview = [
      summary.text,
      blockedSince == null ? status.failureTolerance?.text ?? [] : `Since ${sinceOf(blockedSince, at)}`,
      ...nodes.flatMap(({ name, connected, absence }) => {
        return absence == null ? [] : `${name}: ${describeAbsence(absence, connected, at)}`
      }),
      ...remarks.map(({ text }) => text),
      ...stopped.map(({ name, state }) => `${name} has ${state}`)
    ].flat().flatMap(text => wrap(printableInLine(text), columns, '  ')).join('\n')
    await output.print(status, [
      overview,
      table,
      ...clientsOf(nodes).map(text => wrap(printableInLine(text), columns, '  ').join('\n')),
      ...observers.length === 0 ? [] : [wrap(printableInLine(observersOf(status)), columns, '  ').join('\n')],
      ...exchanges.length === 0 ? [] : [exchangeTable(exchanges, columns)]
    ].join('\n\n'))
    return health === 'good'
  }
})

/** Summarizes the client counts, if any node serves clients. */
function clientsOf (nodes: readonly NodeReport[]): string[] {
  const serving = nodes.flatMap(({ name, self }) => self?.clients === undefined ? [] : [{ name, count: self.clients }])
  const total = serving.reduce((sum, { count }) => sum + count, 0)
  const each = serving.map(({ name, count }) => `${decimal(count)} on ${name}`)
  return serving.length === 0 ? [] : [`${counted(total, 'client')}: ${each.join(', ')}`]
}

/** Older monitors do not send `observerLags`. */
function observersOf ({ observers, observerLags }: Status): string {
  if (observerLags === undefined) return counted(observers.length, 'observer')
  return describeObservers(observerLags, 'observer')
}

function rowOf (node: NodeReport): Cell[] {
  const { name, behind, self } = node
  const state = describeState(node)
  return [
    name,
    // The reason for stopping is printed above the table.
    isKnownToCoordinate(node) ? `${state}, coordinator` : state.replace(/^stopped: .*/s, 'stopped'),
    behind === 0 ? null : decimal(behind),
    ...(self === null
      ? [null, null, null, null, null, null]
      : [
          decimal(self.waitingWrites),
          self.p99Ms === 0 ? null : duration(self.p99Ms),
          self.diskSize === 0 ? null : size(self.diskFree),
          size(self.logBytes),
          self.version,
          describeLastScrub(self.scrub)
        ])
  ]
}

function exchangeTable (exchanges: readonly ExchangeReport[], columns: number): string {
  const rows = exchanges.map(exchange => {
    const { name, node, site, state, lagMs, linkCount, connectedCount, conflicts, errors } = exchange
    const [links, lag] = [`${connectedCount} of ${linkCount}`, linkCount === 0 ? null : duration(lagMs)]
    return [name, node, site, links, lag, formatLastContact(exchange), conflicts, errors, state]
  })
  const head = ['exchange', 'node', 'site', 'links', 'lag', 'last contact', 'conflicts', 'errors', 'state']
  return fitTable(head, rows, columns)
}
