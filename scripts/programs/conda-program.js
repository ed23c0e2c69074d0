import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/**
 * Prints the path of a program that is one file. If it is not there, it is installed from the package `spec` of
 * conda-forge. Prints nothing if that fails, or if there is no micromamba.
 */
export function printProgram (name, spec) {
  const folder = fileURLToPath(new URL(`../../.tmp/${name}/`, import.meta.url))
  const program = join(folder, name)
  const found = [process.env[name.toUpperCase()], `/usr/local/bin/${name}`, `/usr/bin/${name}`, program].find(
    path => path !== undefined && existsSync(path)
  )
  if (found !== undefined) return console.log(found)

  const own = join(folder, String(process.pid))
  mkdirSync(folder, { recursive: true })
  const args = ['create', '--yes', '--quiet', '--prefix', own, '--override-channels', '--channel', 'conda-forge', spec]
  const { status, stderr, error } = spawnSync('micromamba', args, { encoding: 'utf8' })
  if (status === 0) {
    renameSync(join(own, 'bin', name), program)
    console.log(program)
  } else if (error?.code !== 'ENOENT') {
    console.error(`${name} could not be installed: ${error?.message ?? stderr}`)
  }
  rmSync(own, { recursive: true, force: true })
}
