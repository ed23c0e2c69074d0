import { existsSync, readdirSync } from 'node:fs'
import { dirname } from 'node:path/posix'
import { testOf } from '../../test/sim/mutants/catches.ts'
import { mutants } from '../../test/sim/mutants/index.ts'
import { olderReleases } from '../../test/support/left-out.ts'
import { isStray, listSources } from '../../test/support/list-sources.ts'
import { isInCiSelection } from './ci-selection.ts'
import { engineRuns } from './engines.ts'
import { slowTests } from './slow-tests.ts'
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
 * Words that are names of groups choose groups. The others choose files by a part of their path, or by the path of what
 * they test. `leftOut` names tests, their folders, and releases.
 */
export function select (args: readonly string[], leftOut: readonly string[] = []): Selection {
  const options = args.filter(arg => arg.startsWith('-'))
  const words = args.filter(arg => !arg.startsWith('-'))
  const [option = words.length === 0 ? '--quick' : '--all'] = options
  if (options.length > 1 || !['--quick', '--ci', '--all'].includes(option)) {
    throw new UsageError(`expected one of --quick, --ci and --all, not ${options.join(' ')}`)
  }

  const groups = listGroups()
  const tests = groups.flatMap(listTests)
  const unknown = leftOut.find(name => !olderReleases.includes(name) && !tests.some(file => isNamedBy(file, name)))
  if (unknown !== undefined) throw new UsageError(`TEST_LEAVE_OUT names ${unknown}, which is no test, folder of tests or older release`)

  const chosen = words.filter(word => groups.includes(word))
  const parts = words.filter(word => !groups.includes(word))
  const files = tests
    .filter(file => chosen.length === 0 || chosen.some(group => isNamedBy(file, group)))
    .filter(file => !leftOut.some(name => isNamedBy(file, name)))
    .filter(file => parts.length === 0 || parts.some(part => file.includes(part) || isTestOf(file, part)))
    .filter(file => option !== '--ci' || words.length > 0 || isInCiSelection(file))
    .filter(file => option !== '--quick' || isInQuickTier(file))

  if (files.length === 0) throw new UsageError(`no test matches ${args.join(' ')}; the groups are ${groups.join(', ')}`)
  return { files, tier: option.slice('--'.length) as Tier, isWhole: words.length === 0 && leftOut.length === 0 }
}

/** Whether the file tests this file or folder: as its unit test, by the list of slow tests, or by catching a bug in it. */
function isTestOf (file: string, word: string): boolean {
  if (!existsSync(word)) return false
  const path = word.replaceAll(/^\.\/|\/$/g, '')
  const subjects = [
    ...dirname(file).startsWith('test/unit/') ? [dirname(file).replace('test/unit', 'lib')] : [],
    ...slowTests.filter(({ name }) => isNamedBy(file, name)).flatMap(({ subjects }) => subjects),
    ...mutants.filter(mutant => testOf(mutant) === file).map(mutant => mutant.file)
  ]
  return subjects.some(subject => `${subject}/`.startsWith(`${path}/`) || path.startsWith(`${subject}/`))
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
