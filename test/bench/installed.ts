import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** Programs that the bench looks for on the PATH, and their packages in Debian. */
const packages = {
  etcd: 'etcd-server',
  postgres: 'postgresql, in /usr/lib/postgresql/*/bin',
  'redis-server': 'redis-server, 7.2 or later',
  strace: 'strace'
}

export type Program = keyof typeof packages

/** Null if it is not installed. */
export async function versionOf (program: Program): Promise<string | null> {
  try {
    const { stdout } = await promisify(execFile)(program, ['--version'])
    return /\d+(\.\d+)+/.exec(stdout)?.[0] ?? 'unknown'
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

/** Null if it is installed. */
export async function whyMissing (program: Program): Promise<string | null> {
  return await versionOf(program) === null ? `there is no ${program} on the PATH (Debian package: ${packages[program]})` : null
}
