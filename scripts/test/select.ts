import { readdirSync } from 'node:fs'
import { engineNames, engineRuns } from './engines.ts'
import type { SlowCheck } from './slow-checks.ts'
import { slowChecks } from './slow-checks.ts'
import { isInQuickTier, isInRest, isNamedBy } from './tiers.ts'

export class UsageError extends Error {}

/** How much of a search runs: see `test/support/tier.ts`. */
export type Tier = 'quick' | 'rest' | 'all'

export interface Selection {
  files: string[]
  tier: Tier
  /** Whether this is every file and release of the tier. For `rest`, that takes `--ci`. */
  isWhole: boolean
  /** The slow checks of which every test is selected. */
  checks: SlowCheck[]
}

/** Folders of `test/` that hold no tape tests. */
const noGroups = ['bench', 'fixtures', 'support', 'types']

/**
 * Words that are names of groups choose groups, the others choose files by a part of their path. `leftOut` names groups,
 * slow checks and runs in other engines.
 */
export function select (args: readonly string[], leftOut: readonly string[] = []): Selection {
  const options = args.filter(arg => arg.startsWith('-'))
  const words = args.filter(arg => !arg.startsWith('-'))
  const [option = words.length === 0 ? '--quick' : '--all'] = options
  if (options.length > 1 || !['--quick', '--rest', '--ci', '--all'].includes(option)) {
    throw new UsageError(`expected one of --quick, --rest, --ci and --all, not ${options.join(' ')}`)
  }

  const groups = listGroups()
  const known = [...groups, ...slowChecks.map(({ name }) => name), ...engineNames]
  const unknown = leftOut.find(name => !known.includes(name))
  if (unknown !== undefined) throw new UsageError(`TEST_LEAVE_OUT cannot name ${unknown}, only ${known.join(' ')}`)

  const chosen = words.filter(word => groups.includes(word))
  const parts = words.filter(word => !groups.includes(word))
  const files = groups
    .filter(group => chosen.length === 0 || chosen.includes(group))
    .flatMap(listTests)
    .filter(file => !leftOut.some(name => isNamedBy(file, name)))
    .filter(file => parts.length === 0 || parts.some(part => file.includes(part)))
    .filter(file => option !== '--quick' || isInQuickTier(file))
    .filter(file => option !== '--rest' || isInRest(file))

  if (files.length === 0) throw new UsageError(`no test matches ${args.join(' ')}; the groups are ${groups.join(', ')}`)
  return {
    files,
    tier: option === '--ci' ? 'rest' : option.slice('--'.length) as Tier,
    isWhole: option !== '--rest' && words.length === 0 && leftOut.length === 0,
    checks: slowChecks.filter(({ name, tests }) => !leftOut.includes(name) && tests.every(file => files.includes(file)))
  }
}

function listGroups (): string[] {
  return readdirSync('test', { withFileTypes: true })
    .filter(entry => entry.isDirectory() && !noGroups.includes(entry.name))
    .map(entry => entry.name)
    .sort()
}

function listTests (group: string): string[] {
  const files = readdirSync(`test/${group}`, { recursive: true, encoding: 'utf8' })
    .filter(file => file.endsWith('.test.ts'))
    .map(file => `test/${group}/${file.replaceAll('\\', '/')}`)
  if (files.length === 0) throw new UsageError(`test/${group} holds no file that ends in .test.ts`)
  return [...files, ...(group === 'browser' ? engineRuns.map(run => `test/${run}.test.ts`) : [])].sort()
}
