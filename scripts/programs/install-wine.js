// Installs Wine from Debian, and Node.js 22 for Windows from conda-forge, if they are not there. Prints where node.exe is.
// Node.js 26 cannot start under Debian 12's Wine: V8 fails to reserve its address space.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { canInstall, installPackages } from './debian-packages.js'

const programs = { wine: '/usr/bin/wine', wine64: '/usr/lib/wine/wine64', iproute2: '/bin/ip' }
const missing = Object.keys(programs).filter(name => !existsSync(programs[name]))
if (missing.length > 0) {
  if (!canInstall) fail(`Install these packages of Debian: ${missing.join(' ')}`)
  installPackages(missing)
}

const folder = fileURLToPath(new URL('../../.tmp/windows/', import.meta.url))
const node = process.env.NODE_WINDOWS ?? join(folder, 'node.exe')
if (process.env.NODE_WINDOWS === undefined && !existsSync(node)) {
  const draft = join(folder, String(process.pid))
  mkdirSync(folder, { recursive: true })
  const { status, stderr, error } = spawnSync('micromamba', [
    'create', '--yes', '--quiet', '--prefix', draft, '--override-channels', '--channel', 'conda-forge',
    '--platform', 'win-64', '--no-deps', 'nodejs=22'
  ], { encoding: 'utf8' })
  if (status === 0) renameSync(join(draft, 'node.exe'), node)
  rmSync(draft, { recursive: true, force: true })
  if (status !== 0) fail(`Node.js for Windows could not be installed, and NODE_WINDOWS names none: ${error?.message ?? stderr}`)
}
console.log(node)

function fail (message) {
  console.error(message)
  process.exit(1)
}
