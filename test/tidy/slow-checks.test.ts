import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import test from 'tape'
import { sourceOf } from '../../scripts/test/engines.ts'
import { changedFiles, countCommits } from '../../scripts/test/history.ts'
import { planJobs } from '../../scripts/test/jobs.ts'
import { select, UsageError } from '../../scripts/test/select.ts'
import { checksToLeaveOut, mixedClusterTests, slowChecks, slowFiles, TURNS } from '../../scripts/test/slow-checks.ts'
import { temporaryFolder } from '../support/folders.ts'
import { releases } from '../support/releases.ts'
import { listSources } from '../support/list-sources.ts'

const timeout = 30_000
const names = slowChecks.map(({ name }) => name)

test('a slow check runs in its turn, and always if one of its paths has changed', { timeout }, async (t) => {
  const commits = Array.from({ length: TURNS }, (_, i) => 1001 + i)
  for (const { name, paths } of slowChecks) {
    const runs = (changed: string[] | null) => commits.filter(commit => !checksToLeaveOut(commit, changed).includes(name)).length
    t.same([[], [`${paths.at(-1)}-other`], [paths[0]!], [`${paths.at(-1)}/file.ts`], null].map(runs), [1, 1, TURNS, TURNS, TURNS], name)
    t.same(paths.filter(path => !existsSync(path)), [], 'its paths exist')
  }
  t.same(checksToLeaveOut(null, []), [], 'without the history, all run')
})

test('the turns of a slow check meet each part of its searches', { timeout }, async (t) => {
  const calls = slowFiles.flatMap(file => [...readFileSync(sourceOf(file), 'utf8').matchAll(/(?:sampler\(|(?:searchSeeds|partOf)\(.*, )(\d+)[,)]/g)])
  t.ok(calls.length > 0)
  t.same(calls.filter(([, parts]) => Number(parts) % TURNS === 0).map(([call]) => call), [])
})

test('git gives the number of a commit and the changed files, unless the history is cut', { timeout }, async (t) => {
  const cwd = temporaryFolder('history-')
  const env = { PATH: process.env.PATH }
  const git = (...args: string[]) => execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args], { cwd, env, stdio: 'pipe' })
  const commit = () => { git('add', '.'); git('commit', '--message', 'a change') }
  git('init')
  t.equal(countCommits(cwd), null)
  for (const name of ['kept', 'moved', 'édited']) writeFileSync(`${cwd}/${name}`, name)
  commit()
  mkdirSync(`${cwd}/.ci`)
  writeFileSync(`${cwd}/.ci/passed`, git('rev-parse', 'HEAD'))
  git('mv', 'moved', 'new')
  commit()
  writeFileSync(`${cwd}/édited`, 'not committed')
  t.same([countCommits(cwd), changedFiles(cwd)], [2, ['.ci/passed', 'moved', 'new', 'édited']])
  git('clone', '--depth=1', pathToFileURL(cwd).href, 'shallow')
  t.same([countCommits(`${cwd}/shallow`), changedFiles(`${cwd}/shallow`)], [null, null])
})

test('leaving out every slow check keeps the simulations, the last release, and all stored data', { timeout }, async (t) => {
  const whole = select(['--all'])
  const least = select(['--ci'], names)
  t.same(whole.files.filter(file => !least.files.includes(file)), [...slowFiles].sort())
  // `sim/folder` runs no replicator.
  t.same(slowFiles.filter(file => /^test\/(transcript|property|sim|released)\/(?!compare\/known-breaks|folder\.)/.test(file)), [])
  const shared = (selection: typeof whole) => planJobs(selection).map(({ files }) => files).filter(files => files.length > 1)
  t.same(shared(least), shared(whole), 'the same files share a process')
  t.same(whole.files.filter(file => /^import .*\/left-out\.ts'/m.test(readFileSync(sourceOf(file), 'utf8'))), mixedClusterTests)
  const inChromium = listSources('test/browser').filter(name => name.endsWith('.test.ts')).map(name => `test/browser/${name}`)
  t.same(select(['browser'], ['browser/firefox', 'browser/webkit']).files, inChromium.sort())
  const last = releases.at(-1)!
  for (const name of [last.name, `${last.name}-pairs`]) t.throws(() => select(['--ci'], [name]), UsageError)

  const args = ['--import', 'tsx', '--input-type=module', '--eval', `
    import { mixedReleases } from './test/support/left-out.ts'
    import { versionPairs } from './test/support/packages.ts'
    console.log(JSON.stringify([mixedReleases, versionPairs('0.5.0').map(([{ name }]) => name)]))`]
  const env = { ...process.env, TEST_LEAVE_OUT: names.join(' ') }
  t.same(JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8', env })), [[last], [last.name, 'this version']])
})

/** Runs a copy of `.ci/run` with programs that only log their calls. `choice` is the shell command that chooses checks, and a call fails if it contains `failing`. */
function runScript (args: string[], choice = 'echo 0.1.0 cluster/kubernetes', failing = 'none') {
  const folder = temporaryFolder('ci-')
  cpSync('.ci/run', `${folder}/.ci/run`)
  writeFileSync(`${folder}/calls`, '')
  // Each call is logged with the `node` that is first in PATH.
  const standIn = `#!/bin/sh
    program=$(basename "$(readlink -f "$(command -v node)")")
    echo "$program: $* [$TEST_LEAVE_OUT]" >>calls
    case "$*" in *${failing}*) echo 'the cause'; exit 1;; *ci-leave-out*) ${choice};; *runtimes.js\\ Node*) echo "$PWD/node-\${2#* }";; *) echo '1 passed, 0 failed';; esac`
  for (const name of ['node', 'node-20', 'node-24', 'npm']) writeFileSync(`${folder}/${name}`, standIn, { mode: 0o755 })
  const env = { PATH: `${folder}:${process.env.PATH}`, TEST_LEAVE_OUT: 'inherited' }
  return { ...spawnSync(`${folder}/.ci/run`, args, { env, encoding: 'utf8' }), calls: readFileSync(`${folder}/calls`, 'utf8') }
}

// The script needs `timeout` of GNU coreutils.
if (process.platform === 'linux') {
  test('.ci/run leaves out what was chosen, and says so', { timeout }, async (t) => {
    const { status, stdout, calls } = runScript([])
    t.equal(status, 0)
    t.match(calls, /^node-20: test --silent \[\]$[^]*^node-24: .*--ci \[0\.1\.0 cluster\/kubernetes\]$/m)
    t.same(calls.match(/^node-20: \w+|scripts\/install\.js|eslint/gm),
      ['node-20: start', 'node-20: test', 'scripts/install.js', 'eslint'], 'the full set of packages is installed last')
    t.match(calls, /^node-24: .*eslint/m)
    t.match(calls, /check\/package-managers/)
    t.doesNotMatch(runScript([], 'echo managers').calls, /check\/package-managers/)
    t.match(calls, /model -- --ci \[[^]*mutants -- --ci \[[^]*heap -- --ci \[/)
    t.doesNotMatch(calls, /kubernetes\.js|wine|windows|silent power|--git|inherited/)
    t.match(stdout, /\n {2}tests +\d+ s\n[^]*\nTotal: .*\nLeft out .*: 0\.1\.0 cluster\/kubernetes\n\d+ passed, 0 failed\n$/)
  })

  test('.ci/run leaves nothing out with --all, or if the choice fails', { timeout }, async (t) => {
    const runs = [runScript(['--all']), runScript([], 'echo 0.1.0; exit 1')]
    t.same(runs.map(({ status }) => status), [0, 1])
    t.match(runs[0]!.calls, /install-kubernetes[^]*test --silent -- --all \[\][^]*model -- \[\][^]*mutants -- \[\][^]*heap -- \[\]/)
    t.doesNotMatch(runs[0]!.calls, /--ci/)
    t.match(runs[1]!.calls, /install-kubernetes[^]*test --silent -- --ci \[\]/)
    t.match(runs[0]!.calls, /install-wine[^]*check\/windows/)
    t.match(runs[0]!.calls, /run --silent power/)
    t.match(runs[0]!.calls, /check\/install\.ts --git/)
  })

  test('the parts of .ci/run make the calls of the whole, each once', { timeout }, async (t) => {
    const callsOf = (...parts: string[]) => runScript(['--all', ...parts]).calls.split('\n').filter(call => /^node-(?!.*\/install[\w-]*\.js)/.test(call))
      .map(call => call.replace(/--data \S+/, '--data TEMPORARY'))
    t.same(['quick', 'tests', 'source', 'model', 'mutants', 'heap', 'power', 'random'].flatMap(part => callsOf(part)).sort(), callsOf().sort())
  })

  test('.ci/run ends with the name and the output of any step that has failed', { timeout }, async (t) => {
    for (const [call, step] of [['eslint', 'lint'], ['mutants', 'mutants'], ['--minutes', 'simulator']]) {
      const { status, stdout } = runScript([], 'true', call)
      t.equal(status, 1)
      t.match(stdout, new RegExp(`\nFAILED: ${step}\nthe cause\n\\d+ passed, 1 failed\n$`))
    }
  })

  test('.ci/run refuses an unknown argument before it runs anything', { timeout }, async (t) => {
    const { status, stderr, calls } = runScript(['--all', '--al'])
    t.same([status, calls], [2, ''])
    t.match(stderr, /Unknown argument: --al\./)
  })
}
