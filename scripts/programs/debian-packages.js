// Installs packages with Debian's package manager, for the scripts that install the programs of the tests.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'

/** A contributor's system is changed only on request. `.ci/run --install` sets the variable. */
const isAllowed = process.env.CI === 'true' || process.env.INSTALL_PACKAGES === 'true'

export const canInstall = isAllowed && process.getuid?.() === 0 && existsSync('/usr/bin/apt-get')

/** Ends the process if that fails. */
export function installPackages (names) {
  console.error(`installing ${names.join(', ')} with apt-get`)
  apt('update')
  apt('install', '--yes', '--no-install-recommends', ...names)
}

function apt (...args) {
  const { status, stdout, stderr } = spawnSync('apt-get', ['--quiet', '-o', 'DPkg::Lock::Timeout=300', ...args], {
    encoding: 'utf8',
    env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' }
  })
  if (status === 0) return
  console.error(`apt-get ${args[0]} failed:\n${stdout}${stderr}`)
  process.exit(1)
}

/** Installs the package of this name, unless its program runs with `argument`. Ends the process if it may not. */
export function requireProgram (name, argument) {
  if (spawnSync(name, [argument]).status === 0) return
  if (canInstall) return installPackages([name])
  console.error(`There is no ${name} on the PATH: install Debian's package ${name}`)
  process.exit(1)
}
