import { parseOptions } from './options.ts'
import { commandsHelp } from './parse-command.ts'
import { play } from './play.ts'
import { command } from '../../lib/tools/command/command.ts'
import { loadClassicLevel } from '../../lib/tools/command/load-classic-level.ts'

export const demo = command({
  summary: 'Runs a cluster on this machine to experiment with: write on one node, read on another, kill a third.',
  words: '',
  options: {
    data: { value: 'DIR', what: 'where the databases are kept (default: ./data; with --sites, ./data/sites)' },
    sites: { what: 'run two sites instead of a cluster; they accept writes while disconnected, and converge later' },
    nodes: { value: 'N', what: 'how many nodes, 1 to 9 (default: 3, or as many as DIR has)' }
  },
  examples: [
    ['demo', 'three nodes, and a prompt; try "tour" or "help"'],
    ['demo --nodes 5 --data /tmp/five', 'five of them'],
    ['demo --sites', 'two sites, and a conflict between them']
  ],
  async run (words, options, output) {
    await loadClassicLevel()
    if (process.stdin.isTTY) output.note(commandsHelp)
    // No tour without input: scripts use `demo </dev/null` to create or open a cluster, and expect no writes.
    return (
      (await play(
        parseOptions(
          Object.entries(options).flatMap(([name, value]) =>
            typeof value === 'string' ? [`--${name}`, value] : value === true ? [`--${name}`] : [])
        )
      )) === 0
    )
  }
})
