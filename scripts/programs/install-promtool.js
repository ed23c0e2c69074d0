// Brings in the program with which Prometheus checks metrics and rules, from the package of Debian, if it is not there.
// Prints where it is. Nothing is installed: the package would start a server.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { canInstall } from './debian-packages.js'

const folder = fileURLToPath(new URL('../../.tmp/prometheus/', import.meta.url))
const found = [process.env.PROMTOOL, '/usr/bin/promtool', join(folder, 'promtool')].find(
  path => path !== undefined && existsSync(path)
)

if (found !== undefined) {
  console.log(found)
} else if (existsSync('/usr/bin/apt-get')) {
  const own = join(folder, String(process.pid))
  mkdirSync(own, { recursive: true })
  // The list of packages may be missing, or older than what it leads to.
  if (run(own, 'apt-get', 'download', 'prometheus') !== '' && canInstall) run(own, 'apt-get', 'update')
  const failure = readdirSync(own).length === 0 ? run(own, 'apt-get', 'download', 'prometheus') : ''
  if (failure !== '') throw new Error(`Prometheus could not be downloaded: ${failure}`)
  run(own, 'dpkg-deb', '--extract', readdirSync(own)[0], '.')
  renameSync(join(own, 'usr/bin/promtool'), join(folder, 'promtool'))
  rmSync(own, { recursive: true })
  console.log(join(folder, 'promtool'))
} else {
  console.error('There is no promtool: install Prometheus, or say where it is in the environment variable PROMTOOL')
  process.exitCode = 1
}

/** What went wrong; empty: nothing. */
function run (cwd, command, ...args) {
  const { status, stderr, error } = spawnSync(command, args, { cwd, encoding: 'utf8' })
  return status === 0 ? '' : error?.message ?? (stderr || `exit code ${status}`)
}
