import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { UsageError } from '../../lib/tools/command/command.ts'
import { directoryOf } from '../../lib/tools/command/database-directory.ts'

export { UsageError }

export interface Options {
  data: string
  /** Each node is a site of an exchange, instead of a member of one cluster. */
  sites: boolean
  /** Null: as many as there were before, or three; two sites. */
  nodes: number | null
  /** Null: the smallest for which the others of a majority suffice. */
  minConsensus: number | null
  failureTimeoutMs: number
  readTimeoutMs: number
  writeTimeoutMs: number
  help: boolean
}

export const optionsHelp = `npm start -- [OPTIONS]

Starts a cluster of processes on this machine and reads commands, from you or from a pipe.
With no input, it plays the tour, and exits with 0 only if every step passed.

  --data DIR            where the databases are kept (default: ./data, or ./data/sites)
  --sites               two sites instead (or --nodes of them), which write offline and converge
  --nodes N             how many nodes, 1 to 9 (default: 3, or as many as DIR has)
  --min-consensus M     how many others must have a write, 0 to N - 1
                        (default: N / 2, rounded down; fewer with witnesses)
  --failure-timeout MS  when the others go on without a node that is silent (default: 1000)
  --read-timeout MS     when a read that cannot be answered is given up (default: 10000)
  --write-timeout MS    when a write that cannot commit is given up (default: 10000)
  --help`

export function parseOptions (args: string[]): Options {
  const { data, sites, nodes, help, ...more } = parse(args)
  const minConsensus = more['min-consensus']
  const timeout = (name: 'failure-timeout' | 'read-timeout' | 'write-timeout', min: number) => toNumber(`--${name}`, more[name], min, 3_600_000)
  if (sites && minConsensus !== undefined) throw new UsageError('--min-consensus is for a cluster: with --sites, each writes alone')

  return {
    data: resolve(directoryOf(data ?? (sites ? 'data/sites' : 'data'))),
    sites,
    nodes: nodes === undefined ? null : toNumber('--nodes', nodes, 1, 9),
    minConsensus: minConsensus === undefined ? null : toNumber('--min-consensus', minConsensus, 0, 8),
    failureTimeoutMs: timeout('failure-timeout', 10),
    readTimeoutMs: timeout('read-timeout', 1),
    writeTimeoutMs: timeout('write-timeout', 1),
    help
  }
}

function parse (args: string[]) {
  try {
    return parseArgs({
      args,
      options: {
        data: { type: 'string' },
        sites: { type: 'boolean', default: false },
        nodes: { type: 'string' },
        'min-consensus': { type: 'string' },
        'failure-timeout': { type: 'string', default: '1000' },
        'read-timeout': { type: 'string', default: '10000' },
        'write-timeout': { type: 'string', default: '10000' },
        help: { type: 'boolean', short: 'h', default: false }
      }
    }).values
  } catch (err) {
    throw new UsageError((err as Error).message)
  }
}

function toNumber (name: string, text: string, min: number, max: number): number {
  const number = Number(text)
  if (Number.isInteger(number) && number >= min && number <= max) return number
  throw new UsageError(`${name} takes a whole number from ${min} to ${max}, not "${text}"`)
}
