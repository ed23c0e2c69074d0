// Installs rclone, a file synchroniser, from conda-forge, unless it is there. Prints its path.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const folder = fileURLToPath(new URL('../.tmp/rclone/', import.meta.url))
const program = process.env.RCLONE ?? join(folder, 'rclone')

if (process.env.RCLONE === undefined && !existsSync(program)) {
  const prefix = join(folder, String(process.pid))
  mkdirSync(folder, { recursive: true })
  const channel = ['--override-channels', '--channel', 'conda-forge']
  const args = ['create', '--yes', '--quiet', '--prefix', prefix, ...channel, 'rclone']
  const { status, stderr, error } = spawnSync('micromamba', args, { encoding: 'utf8' })
  if (status === 0) renameSync(join(prefix, 'bin/rclone'), program)
  rmSync(prefix, { recursive: true, force: true })
  if (status !== 0) {
    console.error(`rclone could not be installed; set RCLONE to its path instead: ${error?.message ?? stderr}`)
    process.exit(1)
  }
}
console.log(program)
