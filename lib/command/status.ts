import type { ExchangeReport, Status } from '../monitor/index.ts'
import { lastContactIn } from '../monitor/exchanges.ts'
import { decimal, duration, size } from '../monitor/format.ts'
import { askMonitor, monitorAt } from './ask-monitor.ts'
import { command } from './command.ts'
import { printableInLine } from './printable.ts'
import { formatTable } from './table.ts'

export const status = command({
  summary: 'How a cluster is, as one of its monitors sees it.',
  words: 'URL',
  options: {},
  examples: [
    ['status http://db1:9000', 'who is live, who lags, and why'],
    ['status http://db1:9000 --json | jq .health', 'for a script: good, fair or bad']
  ],
  async run ([url = ''], options, output) {
    const status = await askMonitor<Status>(monitorAt(url), 'status.json', ['health', 'summary', 'remarks', 'nodes'])
    // Monitors of earlier versions tell of no exchanges.
    const { health, summary, remarks, nodes, observers, exchanges = [] } = status
    const rows = nodes.map(({ name, coordinator, state, behind, self }) => [
      name,
      // Why it has stopped is told above.
      coordinator ? `${state}, coordinates` : state.replace(/^stopped: .*/s, 'stopped'),
      behind === 0 ? '-' : decimal(behind),
      ...(self === null
        ? ['-', '-', '-', '-', '-']
        : [
            decimal(self.waitingWrites),
            self.p99Ms === 0 ? '-' : duration(self.p99Ms),
            self.diskSize === 0 ? '-' : size(self.diskFree),
            size(self.logBytes),
            self.version
          ])
    ])
    const table = formatTable(
      ['node', 'state', 'lacks', 'waiting', '99 % took', 'disk free', 'log', 'version'],
      rows,
      output.columns
    )
    const stopped = nodes.filter(({ state }) => state.startsWith('stopped: '))
    const told = [
      ...[summary, ...remarks].map(({ text }) => text),
      ...stopped.map(({ name, state }) => `${name} has ${state}`)
    ].map(printableInLine).join('\n')
    await output.tell(status, [
      told,
      table,
      ...observers.length === 0 ? [] : [`${observers.length} observers`],
      ...exchanges.length === 0 ? [] : [exchangeTable(exchanges, output.columns)]
    ].join('\n\n'))
    return health === 'good'
  }
})

function exchangeTable (exchanges: readonly ExchangeReport[], columns: number): string {
  const rows = exchanges.map(exchange => {
    const { name, node, site, state, lagMs, linkCount, connectedCount, conflicts, errors } = exchange
    const [links, lag] = [`${connectedCount} of ${linkCount}`, linkCount === 0 ? '-' : duration(lagMs)]
    return [name, node, site, links, lag, lastContactIn(exchange), conflicts, errors, state]
  })
  const head = ['exchange', 'node', 'site', 'links', 'lag', 'last contact', 'conflicts', 'errors', 'state']
  return formatTable(head, rows, columns)
}
