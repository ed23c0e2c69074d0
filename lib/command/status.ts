import type { Status } from '../monitor/index.ts'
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
    const { health, summary, remarks, nodes, observers } = status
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
    await output.tell(status, `${told}\n\n${table}${observers.length === 0 ? '' : `\n\n${observers.length} observers`}`)
    return health === 'good'
  }
})
