import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import test from 'tape'
import { ENGINE_TURNS, engineRuns, engineRunsToLeaveOut, sourceOf } from '../../scripts/test/engines.ts'
import { planJobs } from '../../scripts/test/jobs.ts'
import { select, UsageError } from '../../scripts/test/select.ts'
import {
  checksToLeaveOut, countCommits, digestsOf, filesOf, mixedClusterTests, planTurns, secondsOfCheck, slowChecks, slowFiles,
  TURNS, withoutVersions
} from '../../scripts/test/slow-checks.ts'
import { temporaryFolder } from '../support/folders.ts'
import { releases } from '../support/releases.ts'

const timeout = 30_000
const names = slowChecks.map(({ name }) => name)

test('a slow check runs in its turn, and always if it has changed or never passed', { timeout }, async (t) => {
  const current = digestsOf(slowChecks)
  const commits = Array.from({ length: TURNS }, (_, i) => 1001 + i)
  for (const name of names) {
    const runs = [current, { ...current, [name]: 'other' }, {}]
      .map(passed => commits.filter(commit => !checksToLeaveOut(commit, current, passed).includes(name)).length)
    t.same(runs, [1, TURNS, TURNS], name)
  }
  t.same(checksToLeaveOut(null, current, current), [], 'without the history, all run')
})

test('no turn is longer than another by more than its shortest check', { timeout }, async (t) => {
  const turns = planTurns().map(checks => checks.map(secondsOfCheck))
  const sum = (seconds: number[]): number => seconds.reduce((a, b) => a + b, 0)
  const least = Math.min(...turns.map(sum))
  for (const turn of turns) t.ok(sum(turn) - Math.min(...turn) <= least, `${Math.round(sum(turn))} s beside ${Math.round(least)} s`)
})

test('Firefox and WebKit run the short set on every commit, and each other test in one turn', { timeout }, async (t) => {
  const turns = Array.from({ length: ENGINE_TURNS }, (_, i) => select(['browser'], engineRunsToLeaveOut(1001 + i)).files)
  for (const run of engineRuns) {
    const count = turns.filter(files => files.includes(`test/${run}.test.ts`)).length
    t.equal(count, /\/(servers|suspension)$/.test(run) ? ENGINE_TURNS : 1, run)
  }
  t.same(engineRunsToLeaveOut(null), [], 'without the history, all run')
  const others = select(['browser'], ['browser/firefox', 'browser/webkit']).files
  t.same(others, readdirSync('test/browser').filter(name => name.endsWith('.test.ts')).map(name => `test/browser/${name}`).sort())
})

test('only a whole history gives the number of a commit', { timeout }, async (t) => {
  const cwd = temporaryFolder('history-')
  const env = { PATH: process.env.PATH }
  const git = (...args: string[]) => execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args], { cwd, env, stdio: 'pipe' })
  git('init')
  t.equal(countCommits(cwd), null)
  for (const message of ['one', 'two']) git('commit', '--allow-empty', '--message', message)
  t.equal(countCommits(cwd), 2)
  git('clone', '--depth=1', pathToFileURL(cwd).href, 'shallow')
  t.equal(countCommits(`${cwd}/shallow`), null)
})

test('a digest follows the files of its check, and no others', { timeout }, async (t) => {
  const folder = temporaryFolder('digest-').replaceAll('\\', '/')
  mkdirSync(`${folder}/source`)
  writeFileSync(`${folder}/a.ts`, "import './b.ts'")
  writeFileSync(`${folder}/b.ts`, "import './a.ts'; import './c.ts'")
  writeFileSync(`${folder}/c.ts`, '')
  const checks = [{ name: 'check', tests: [`${folder}/a.ts`], sources: [`${folder}/source`] }]
  const noticed = ['a.ts', 'c.ts', 'source/new.ts', 'unrelated.ts'].filter((file) => {
    const before = digestsOf(checks).check
    appendFileSync(`${folder}/${file}`, '\n')
    return digestsOf(checks).check !== before
  })
  t.same(noticed, ['a.ts', 'c.ts', 'source/new.ts'])

  const files = slowChecks.filter(({ name }) => name === 'cluster/kubernetes').flatMap(filesOf)
  for (const file of ['examples/data-nodes/kubernetes.md', 'examples/data-nodes/kubernetes.yaml', 'scripts/install-kubernetes.js']) {
    t.ok(files.includes(file), file)
  }
})

test('a digest ignores what a release changes, but not the version of a dependency', { timeout }, async (t) => {
  const isNoticed = (file: string, change: (text: string) => string): boolean => {
    const text = readFileSync(file, 'utf8')
    t.ok(change(text) !== text, `a change of ${file}`)
    return withoutVersions(file, change(text)) !== withoutVersions(file, text)
  }
  const withVersionOf = (path: string) => (text: string): string => {
    const lock = JSON.parse(text)
    lock.packages[path].version = '100.0.0'
    if (path === '') lock.version = '100.0.0'
    return `${JSON.stringify(lock, null, 2)}\n`
  }
  t.notOk(isNoticed('package-lock.json', withVersionOf('')))
  t.ok(isNoticed('package-lock.json', withVersionOf('node_modules/tape')))
  t.notOk(isNoticed('test/support/releases.ts', text => text.replace(' }\n]', " },\n  { name: '100.0.0' }\n]")))
  t.ok(isNoticed('test/support/releases.ts', text => text.replace('releases.slice', 'releases.splice')))
  t.same(slowChecks.flatMap(filesOf).filter(file => ['package.json', 'lib/base/version.ts'].includes(file)), [])
})

test('leaving out every slow check keeps the last release, and all stored data and programs', { timeout }, async (t) => {
  const whole = select(['--rest'])
  const least = select(['--rest'], names)
  t.same([whole.checks, least.checks], [slowChecks, []])
  t.same(whole.files.filter(file => !least.files.includes(file)), [...slowFiles].sort())
  t.same(slowFiles.filter(file => /^test\/(transcript|property|released)\/(?!compare\/known-breaks)/.test(file)), [])
  const shared = (selection: typeof whole) => planJobs(selection).map(({ files }) => files).filter(files => files.length > 1)
  t.same(shared(least), shared(whole), 'the same files share a process')
  t.same(whole.files.filter(file => /^import .*\/left-out\.ts'/m.test(readFileSync(sourceOf(file), 'utf8'))), mixedClusterTests)
  t.same(select(['cluster', 'upgrade']).checks, [], 'a part of a check does not count as the check')
  const last = releases.at(-1)!
  for (const name of [last.name, `${last.name}-pairs`]) t.throws(() => select(['--rest'], [name]), UsageError)

  const args = ['--import', 'tsx', '--input-type=module', '--eval', `
    import { mixedReleases } from './test/support/left-out.ts'
    import { versionPairs } from './test/support/packages.ts'
    console.log(JSON.stringify([mixedReleases, versionPairs('0.5.0').map(([{ name }]) => name)]))`]
  const env = { ...process.env, TEST_LEAVE_OUT: names.join(' ') }
  t.same(JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8', env })), [[last], [last.name, 'this version']])
})

/** Runs a copy of `.ci/run` with programs that only log their calls. `choice` is the shell command that chooses checks. */
function runScript (args: string[], choice = 'echo 0.1.0 cluster/kubernetes') {
  const folder = temporaryFolder('ci-')
  cpSync('.ci/run', `${folder}/.ci/run`)
  writeFileSync(`${folder}/calls`, '')
  // Each call is logged with the `node` that is first in PATH.
  const standIn = `#!/bin/sh
    program=$(basename "$(readlink -f "$(command -v node)")")
    echo "$program: $* [$TEST_LEAVE_OUT]" >>calls
    case "$*" in *ci-leave-out*) ${choice};; *runtimes.js\\ Node*) echo "$PWD/node-\${2#* }";; *) echo '1 passed, 0 failed';; esac`
  for (const name of ['node', 'node-20', 'node-24', 'npm', 'tsc']) writeFileSync(`${folder}/${name}`, standIn, { mode: 0o755 })
  const env = { PATH: `${folder}:${process.env.PATH}`, TEST_LEAVE_OUT: 'inherited' }
  return { ...spawnSync(`${folder}/.ci/run`, args, { env, encoding: 'utf8' }), calls: readFileSync(`${folder}/calls`, 'utf8') }
}

// The script needs `timeout` of GNU coreutils.
if (process.platform === 'linux') {
  test('.ci/run leaves out what was chosen, and says so', { timeout }, async (t) => {
    const { status, stdout, calls } = runScript([])
    t.equal(status, 0)
    t.match(calls, /^node-20: .*scripts\/test\.ts \[\]$[^]*^node-24: .*--ci \[0\.1\.0 cluster\/kubernetes\]$/m)
    t.match(calls, /^node-24: .*eslint/m)
    t.doesNotMatch(calls, /kubernetes\.js|wine|windows|--git|inherited/)
    t.match(stdout, /\n {2}tests +\d+ s\n[^]*\nTotal: .*\nLeft out .*: 0\.1\.0 cluster\/kubernetes\n\d+ passed, 0 failed\n$/)
  })

  test('.ci/run leaves nothing out with --all, or if the choice fails', { timeout }, async (t) => {
    const runs = [runScript(['--all']), runScript([], 'echo 0.1.0; exit 1')]
    t.same(runs.map(({ status }) => status), [0, 1])
    for (const { calls } of runs) t.match(calls, /install-kubernetes[^]*--ci \[\]/)
    t.match(runs[0]!.calls, /install-wine[^]*check-windows/)
    t.match(runs[0]!.calls, /check-install\.ts --git/)
  })

  test('.ci/run refuses an unknown argument before it runs anything', { timeout }, async (t) => {
    const { status, stderr, calls } = runScript(['--all', '--al'])
    t.same([status, calls], [2, ''])
    t.match(stderr, /Unknown argument: --al\./)
  })
}
