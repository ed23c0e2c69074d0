import { execFileSync } from 'node:child_process'
import { dirname, join } from 'node:path'

/** Returns what the command prints. Throws an error with its output if it fails. */
export function run (cwd: string, command: string, ...args: string[]): string {
  // On Windows these two are batch files, which only a shell starts, and a shell would split the arguments.
  if (process.platform === 'win32' && (command === 'npm' || command === 'npx')) {
    const script = join(dirname(process.execPath), 'node_modules', 'npm', 'bin', `${command}-cli.js`)
    return run(cwd, process.execPath, script, ...args)
  }
  return execFileSync(command, args, { cwd, encoding: 'utf8', stdio: 'pipe' })
}
