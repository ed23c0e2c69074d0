/** A standby whose command cannot start must not look ready, so the command is looked up as the system would. */
import { constants, existsSync } from 'node:fs'
import { access, open, stat } from 'node:fs/promises'
import { delimiter, resolve } from 'node:path'
import { bundlePath } from '../bundles.ts'
import { SetupError } from '../setup-error.ts'

/** A script's first line: its interpreter, and the name that follows `env`, unless that is a flag or a variable. */
const INTERPRETER = /^#![ \t]*([^ \t\n]+)(?:(?<=\/env)[ \t]+([^-\s][^ \t\n=]*)(?![^ \t\n]))?/
const FIRST_LINE_BYTES = 256

/** Relative paths start at `cwd`. */
export async function assertStartable (name: string, cwd = process.cwd()): Promise<void> {
  const path = await find(name, cwd)
  if (path === undefined) {
    throw new SetupError(`The program's command ${JSON.stringify(name)} is no executable file. ${adviceFor(name)}`)
  }
  const [, interpreter, word] = INTERPRETER.exec(await headOf(path)) ?? []
  for (const needed of [interpreter, word]) {
    if (needed === undefined || await find(needed, cwd) !== undefined) continue
    const advice = needed.endsWith('\r') ? 'Save the script without CRLF' : 'Install that, or check PATH'
    throw new SetupError(`${path} needs ${JSON.stringify(needed)}, which is no executable file. ${advice}`)
  }
}

/** Each start also needs files of the supervisor, which a deployment deletes if they were part of an old release. */
export function assertInstalled (): void {
  const missing = [process.execPath, bundlePath('guard'), bundlePath('preload')].find(path => !existsSync(path))
  if (missing === undefined) return
  throw new SetupError(`The supervisor's own file ${missing} is gone. Restart the supervisor`)
}

function adviceFor (name: string): string {
  if (/^\w+=/.test(name)) return "Put 'env' before a variable"
  if (/^\S+\.[cm]?[jt]s$/.test(name)) return "Put 'node' before a script, or check its path and its execute bit"
  return /\s/.test(name) ? 'Do not put the whole command in quotes' : 'Check PATH and the execute bit'
}

async function find (name: string, cwd: string): Promise<string | undefined> {
  const folders = (process.env.PATH ?? '/usr/bin:/bin').split(delimiter)
  for (const folder of name.includes('/') ? [''] : folders) {
    const path = resolve(cwd, folder, name)
    if (await access(path, constants.X_OK).then(async () => (await stat(path)).isFile(), () => false)) return path
  }
  return undefined
}

/** Empty for a file that may be executed, but not read. */
async function headOf (path: string): Promise<string> {
  const file = await open(path).catch(() => undefined)
  if (file === undefined) return ''
  const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(FIRST_LINE_BYTES) }).finally(() => file.close())
  return buffer.toString('utf8', 0, bytesRead)
}
