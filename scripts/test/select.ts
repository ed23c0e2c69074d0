import { readdirSync } from 'node:fs'
import { isStray, listSources } from '../../test/support/list-sources.ts'
import { engineNames, engineRuns } from './engines.ts'
import { slowChecks } from './slow-checks.ts'
import { isInQuickTier, isNamedBy } from './tiers.ts'

export class UsageError extends Error {}

/** How much of a search runs: see `test/support/tier.ts`. */
export type Tier = 'quick' | 'ci' | 'all'

export interface Selection {
  files: string[]
  tier: Tier
  /** Whether this is every file and release of the tier. */
  isWhole: boolean
}

/** Folders of `test/` that hold no tape tests. */
const noGroups = ['bench', 'fixtures', 'heap', 'power', 'support', 'types']

/**
 * Words that are names of groups choose groups, the others choose files by a part of their path. `leftOut` names groups,
 * slow checks and runs in other engines.
 */
export function select (args: readonly string[], leftOut: readonly string[] = []): Selection {
  const options = args.filter(arg => arg.startsWith('-'))
  const words = args.filter(arg => !arg.startsWith('-'))
  const [option = words.length === 0 ? '--quick' : '--all'] = options
  if (options.length > 1 || !['--quick', '--ci', '--all'].includes(option)) {
    throw new UsageError(`expected one of --quick, --ci and --all, not ${options.join(' ')}`)
  }

  const groups = listGroups()
  const known = [...new Set([...groups, ...slowChecks.map(({ name }) => name), ...engineNames])]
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

  if (files.length === 0) throw new UsageError(`no test matches ${args.join(' ')}; the groups are ${groups.join(', ')}`)
  return { files, tier: option.slice('--'.length) as Tier, isWhole: words.length === 0 && leftOut.length === 0 }
}

function listGroups (): string[] {
  return readdirSync('test', { withFileTypes: true })
    .filter(entry => entry.isDirectory() && !isStray(entry.name) && !noGroups.includes(entry.name))
    .map(entry => entry.name)
    .sort()
}

function listTests (group: string): string[] {
  const files = listSources(`test/${group}`, { recursive: true })
    .filter(file => file.endsWith('.test.ts'))
    .map(file => `test/${group}/${file.replaceAll('\\', '/')}`)
  if (files.length === 0) throw new UsageError(`test/${group} holds no file that ends in .test.ts`)
  return [...files, ...(group === 'browser' ? engineRuns.map(run => `test/${run}.test.ts`) : [])].sort()
}
