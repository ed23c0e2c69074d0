// `install.js [demo | quick | full]` installs a set of packages, if it is missing or older than the lock file. Plain
// JavaScript without imports from outside Node.js, because it runs on a fresh clone, before anything is installed.
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const lockFile = join(root, 'package-lock.json')
// npm writes this file last, so an interrupted installation has none.
const installedFile = join(root, 'node_modules', '.package-lock.json')
const mutexFile = join(root, '.tmp', 'installing')

// Each set includes the one before it. `--legacy-peer-deps` leaves out the large optional peers, such as DuckDB.
// The flags must stay out of .npmrc, so that a plain `npm ci` installs everything.
const quick = 'scripts/dependencies/quick'
const sets = new Map([
  ['demo', { folders: ['.'], flags: ['--workspaces=false', '--legacy-peer-deps'] }],
  ['quick', {
    folders: ['.', quick],
    flags: [`--workspace=${quick}`, '--include-workspace-root', '--legacy-peer-deps']
  }],
  ['full', { folders: ['.', quick, 'scripts/dependencies/full'], flags: [] }]
])
const set = sets.get(process.argv.slice(2).join(' ') || 'full')
if (set === undefined) {
  console.error('Usage: node scripts/install.js [demo | quick | full]')
  process.exit(2)
}

if (parseInt(process.versions.node) < 26) {
  console.error(`quorum-level needs Node.js 26 or newer; this is ${process.versions.node}`)
  process.exit(1)
}

if (!isInstalled()) {
  await acquireMutex()
  try {
    // The process that held the mutex before us may have done the work.
    if (!isInstalled()) install()
  } finally {
    rmSync(mutexFile, { force: true })
  }
}

function install () {
  // `npm ci` would delete the packages of a demo that is running. `npm install` adds to them, from the same lock file.
  const command = installedPackages() === undefined ? 'ci' : 'install'
  console.error(`installing the dependencies with npm ${command}`)
  // Within an npm script, the npm that runs it; no dependency needs its install script. Without
  // `--include=dev`, NODE_ENV=production would leave out the tools.
  const args = [
    command, ...set.flags,
    '--no-save', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund', '--loglevel=error'
  ]
  const npm = process.env.npm_execpath
  const { status, error, stdout, stderr } = npm?.endsWith('npm-cli.js')
    ? spawnSync(process.execPath, [npm, ...args], { cwd: root, encoding: 'utf8' })
    : spawnSync('npm', args, { cwd: root, encoding: 'utf8', shell: process.platform === 'win32' })

  if (status !== 0) {
    process.stderr.write(`${stdout ?? ''}${stderr ?? ''}`)
    console.error(`npm ${command} failed${error === undefined ? '' : `: ${error.message}`}`)
    process.exitCode = 1
    return
  }

  const now = new Date()
  utimesSync(installedFile, now, now)
}

function isInstalled () {
  const packages = installedPackages()
  return packages !== undefined && set.folders.every((folder) => {
    const { devDependencies } = JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'))
    return Object.keys(devDependencies).every(name => `node_modules/${name}` in packages)
  })
}

/** The installed packages by their paths, or undefined if npm's record is missing or older than the lock file. */
function installedPackages () {
  const installed = statSync(installedFile, { throwIfNoEntry: false })
  if (installed === undefined || installed.mtimeMs < statSync(lockFile).mtimeMs) return undefined
  try {
    return JSON.parse(readFileSync(installedFile, 'utf8')).packages
  } catch (err) {
    // Another process may be replacing the record.
    if (err instanceof SyntaxError || err.code === 'ENOENT') return undefined
    throw err
  }
}

// A file with the number of the process that installs: `npm start` and `npm test` may begin at once.
async function acquireMutex () {
  mkdirSync(dirname(mutexFile), { recursive: true })
  let isTold = false

  while (true) {
    try {
      writeFileSync(mutexFile, String(process.pid), { flag: 'wx' })
    } catch (err) {
      if (err.code !== 'EEXIST') throw err
      if (isAbandoned()) {
        // An interrupted `npm install` can leave half a package, which only `npm ci` replaces.
        rmSync(installedFile, { force: true })
        rmSync(mutexFile, { force: true })
      } else if (!isTold) {
        isTold = true
        console.error(`waiting for process ${readOwner() ?? '?'}, which installs the dependencies; if it does not, delete ${mutexFile}`)
      }
      await delay(100)
      continue
    }

    // Another process may have taken our file for an abandoned one that it had just looked at.
    await delay(100)
    if (readOwner() === process.pid) return
  }
}

function isAbandoned () {
  const owner = readOwner()
  if (owner === undefined) {
    // Created and not yet written, or released meanwhile.
    const stat = statSync(mutexFile, { throwIfNoEntry: false })
    return stat !== undefined && Date.now() - stat.mtimeMs > 10_000
  }
  // A container that was stopped meanwhile gives its processes the same numbers when it starts again.
  if (owner === process.pid) return true

  try {
    process.kill(owner, 0)
    return false
  } catch (err) {
    // The owner may have released the mutex and exited since the file was read.
    return err.code === 'ESRCH' && readOwner() === owner
  }
}

function readOwner () {
  try {
    return Number(readFileSync(mutexFile, 'utf8')) || undefined
  } catch {
    return undefined
  }
}
