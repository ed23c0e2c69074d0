/**
 * Installs the packed package, and runs `windows-scenario.ts` on it with Node.js for Windows, under Wine. Needs `dist`,
 * the registry, and Linux.
 */
import { spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { run } from './run.ts'

/** Runs in a network namespace of its own. The last commands end the processes of this Wine prefix, and of no other. */
const SCRIPT = `
  ip link set lo up || exit
  wineboot --init && wine winecfg -v win10 && timeout 20m wine "$1" scenario.mjs
  status=$?
  wineserver --kill
  wineserver --wait
  exit $status
`

const folder = mkdtempSync(join(tmpdir(), 'quorum-level-windows-'))

try {
  const node = run('.', process.execPath, 'scripts/install-wine.js').trim()
  // Many paths of Windows have a space.
  const project = join(folder, 'my project')
  install(project)
  // esbuild does not start under Wine, so the scenario is compiled here.
  buildSync({ entryPoints: ['scripts/windows-scenario.ts'], outfile: join(project, 'scenario.mjs'), format: 'esm' })

  // Under Wine, Node.js cannot write to a pipe of Linux.
  const log = join(folder, 'log')
  const output = openSync(log, 'a')
  const { status, error } = spawnSync('unshare', ['--map-root-user', '--net', 'sh', '-c', SCRIPT, 'sh', node], {
    cwd: project,
    stdio: ['ignore', output, output],
    env: {
      PATH: process.env.PATH,
      HOME: folder,
      LANG: 'C.UTF-8',
      WINEPREFIX: join(folder, 'wine'),
      WINEDEBUG: '-all',
      // Without the first two, Wine does not offer to download Mono and Gecko. The third would write menu entries.
      WINEDLLOVERRIDES: 'mscoree,mshtml,winemenubuilder.exe='
    }
  })
  closeSync(output)
  const printed = readFileSync(log, 'utf8')
  console.log(printed.trimEnd())
  if (status !== 0 || !printed.includes('Every step passed')) {
    throw error ?? new Error(`The scenario did not pass under Wine: its exit code is ${status}`)
  }
} catch (err) {
  const { message, stdout = '', stderr = '' } = err as Error & { stdout?: string, stderr?: string }
  console.error(`${message}\n${stdout}${stderr}`)
  process.exitCode = 1
} finally {
  rmSync(folder, { recursive: true, force: true })
}

/** The package of classic-level has its native part for every system. */
function install (project: string): void {
  const quietly = ['--ignore-scripts', '--loglevel=error']
  const [{ filename }] = JSON.parse(run('.', 'npm', 'pack', ...quietly, '--json', '--pack-destination', folder))
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{ "private": true }')
  const packages = [join(folder, filename), 'abstract-level', 'classic-level']
  run(project, 'npm', 'install', ...quietly, '--prefer-offline', '--no-audit', '--no-fund', ...packages)
}
