/**
 * `npm run release -- NEXT` makes the last commit the release of the version in package.json, and begins the version
 * NEXT. It only changes files: it commits, pushes and publishes nothing.
 */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { NEWEST_LEVEL } from '../lib/core/model/level.ts'
import { run } from './run.ts'

const VERSION = /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-[a-z]+\.(0|[1-9]\d*))?$/
const MAKE_FIXTURES = ['--import', 'tsx', 'test/support/make-released.ts']

/** A replacement of the first match in a file. */
type Edit = readonly [find: string, replacement: string]

function fail (message: string): never {
  console.error(message)
  process.exit(1)
}

const git = (...args: string[]): string => run('.', 'git', ...args).trimEnd()

function nextVersion (args: readonly string[], version: string): string {
  const [next] = args
  if (next === undefined || args.length > 1) {
    fail(`Usage: npm run release -- NEXT\nThis releases ${version}, and begins the version NEXT.`)
  }
  const invalid = [version, next].find(text => !VERSION.test(text))
  if (invalid !== undefined) fail(`'${invalid}' is not a version such as 1.2.0 or 1.2.0-rc.1.`)
  if (next.localeCompare(version, 'en', { numeric: true }) <= 0) {
    fail(`This releases ${version}, the version in package.json. Name the version to begin after it, not ${next}.`)
  }
  return next
}

function editsOf (version: string, next: string): Record<string, readonly Edit[]> {
  const [commit = '', date] = git('log', '-1', '--no-show-signature', '--format=%H %cs').split(' ')
  const row = `{ name: '${version}', commit: '${commit}', version: '${version}', level: ${NEWEST_LEVEL} }`
  const upgrade = `An upgrade alone stores nothing that ${version} cannot open. The cluster stays at its level, both ` +
    'versions work in it, and a node can go back. Clients of either version work with nodes of the other.'
  return {
    'test/support/releases.ts': [[' }\n]\n', ` },\n  ${row}\n]\n`]],
    'CHANGELOG.md': [
      [`## ${version} - unreleased\n`, `## ${next} - unreleased\n\n### Added\n\n### Changed\n\n### Fixed\n\n## ${version}\n`]
    ],
    'UPGRADING.md': [
      [
        `| ${version} | not released yet | | ${NEWEST_LEVEL} |`,
        `| ${version} | ${date} | ${commit.slice(0, 7)} | ${NEWEST_LEVEL} |\n| ${next} | not released yet | | ${NEWEST_LEVEL} |`
      ],
      ['\n## From ', `\n## From ${version}\n\n${upgrade}\n\n## From `]
    ]
  }
}

function edited (file: string, edits: readonly Edit[]): string {
  return edits.reduce((text, [find, replacement]) => {
    if (!text.includes(find)) fail(`${file} lacks the text ${JSON.stringify(find)}. Nothing was changed.`)
    return text.replace(find, replacement)
  }, readFileSync(file, 'utf8'))
}

/** An abandoned release of this version may have left the code of another commit in the cache of the tests. */
function removeCached (version: string): void {
  mkdirSync('.tmp', { recursive: true })
  for (const name of readdirSync('.tmp').filter(name => `${name}-`.startsWith(`released-${version}-`))) {
    rmSync(`.tmp/${name}`, { recursive: true })
  }
}

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
const next = nextVersion(process.argv.slice(2), version)
const changes = git('status', '--porcelain', '--untracked-files=normal')
if (changes !== '') fail(`A release is a commit. Commit or remove these changes first:\n${changes}`)

const texts = Object.entries(editsOf(version, next)).map(([file, edits]) => [file, edited(file, edits)] as const)
run('.', 'npm', 'version', next, '--no-git-tag-version', '--ignore-scripts=false')
for (const [file, text] of texts) writeFileSync(file, text)
removeCached(version)

const commitHint = `review the changes, and commit them as "Begin ${next}".`
console.log(`Commit ${git('rev-parse', '--short', 'HEAD')} is release ${version}. Making its fixtures takes some minutes.`)
if (spawnSync(process.execPath, MAKE_FIXTURES, { stdio: 'inherit' }).status !== 0) {
  fail(`All is done but some fixtures. Make them with: node ${MAKE_FIXTURES.join(' ')}\nThen ${commitHint}`)
}
console.log(`Now ${commitHint}`)
