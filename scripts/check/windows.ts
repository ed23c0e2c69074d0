/**
 * Installs the packed package, and runs `windows-scenario.ts` on it with Node.js for Windows, under Wine. Needs `dist`,
 * the registry, and Linux.
 */
import { spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { run } from '../run.ts'

/** Without the server of Wine, its programs hang, so this ends with whichever ends first. */
const SCRIPT = `
  ip link set lo up && mkdir "$WINEPREFIX" && wineserver --persistent || exit
  { wineserver --wait; exit 1; } &
  { wineboot --init && wine winecfg -v win10 && wine "$1" scenario.mjs; } &
  wait -n
`
/** A network with only loopback, and a namespace of processes, so that none of Wine's outlives the script. */
const ISOLATION = ['--map-root-user', '--net', '--pid', '--mount-proc', '--kill-child']
const TIMEOUT_MS = 20 * 60_000

const folder = mkdtempSync(join(tmpdir(), 'quorum-level-windows-'))

try {
  const node = run('.', process.execPath, 'scripts/programs/install-wine.js').trim()
  // Many paths of Windows have a space.
  const project = join(folder, 'my project')
  install(project)
  // esbuild does not start under Wine, so the scenario is compiled here.
  const entryPoints = ['scripts/check/windows-scenario.ts']
  buildSync({ entryPoints, outfile: join(project, 'scenario.mjs'), format: 'esm' })

  // Under Wine, Node.js cannot write to a pipe of Linux.
  const log = join(folder, 'log')
  const output = openSync(log, 'a')
  const { status, error } = spawnSync('unshare', [...ISOLATION, 'bash', '-c', SCRIPT, 'bash', node], {
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
    cwd: project,
    stdio: ['ignore', output, output],
    env: {
      PATH: process.env.PATH,
      HOME: folder,
      TMPDIR: folder,
      LANG: 'C.UTF-8',
      WINEPREFIX: join(folder, 'wine'),
      WINEDEBUG: '-all',
      // Without the first two, Wine does not offer to download Mono and Gecko. The third would write menu entries.
      WINEDLLOVERRIDES: 'mscoree,mshtml,winemenubuilder.exe='
    }
  })
  closeSync(output)
  const printed = readFileSync(log, 'utf8')
  if (status !== 0 || !printed.includes('Every step passed')) {
    throw new Error(`${printed}\nThe scenario did not pass under Wine: ${error?.message ?? `exit code ${status}`}`)
  }
  console.log(printed.match(/^(Node\.js|ok) .*/gm)?.join('\n'))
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
