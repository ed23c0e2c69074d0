/** The flags that say which of a program's directories are replicated, and under which names. */
import { basename, resolve } from 'node:path'
import { quoted } from '../../../base/quoted.ts'
import type { Kind } from '../../../run/catalog.ts'
import type { Declaration } from '../../../run/declarations.ts'
import { flagOf } from '../../../run/declarations.ts'
import type { ParsedOptions } from '../command.ts'
import { UsageError } from '../command.ts'
import { directoryOf } from '../database-directory.ts'

export const declarationOptions = {
  level: {
    value: '[NAME=]PATH', many: true, what: "a Level directory of the program (default NAME: the path's last part)"
  },
  'level-folder': {
    value: '[NAME=]PATH', many: true, what: 'a folder in which the program creates Level directories at run time'
  },
  local: { value: 'PATH', many: true, what: 'a Level directory, or a folder of them, that is not replicated' }
} as const

export const UNDECLARED = "Declare the program's directories with --level or --level-folder"

export function readDeclarations (flags: ParsedOptions<typeof declarationOptions>): Declaration[] {
  if (process.platform === 'win32') throw new UsageError('This command needs Linux or macOS: Windows is not supported')
  const replicated = [
    ...flags.level.map(text => readDeclaration('directory', text)),
    ...flags['level-folder'].map(text => readDeclaration('folder', text))
  ]
  const twice = replicated.find(({ name }, i) => replicated.findIndex(other => other.name === name) < i)
  if (twice !== undefined) throw new UsageError(`Two paths have the name '${twice.name}'. Name them: NAME=PATH`)
  const locals = flags.local.map(text => ({ kind: 'local', name: '', path: resolve(directoryOf(text)) }) as const)
  return [...replicated, ...locals]
}

function readDeclaration (kind: Kind, text: string): Declaration {
  const [, given, rest = text] = /^([^/=]*)=(.*)$/s.exec(text) ?? []
  const path = resolve(directoryOf(rest))
  const name = given?.trim() ?? basename(path)
  // Nodes keep records of their own in the reserved sublevels.
  if (/^(?!\.\.?$|quorum-level|locks$)[\w.@+-]{1,100}$/.test(name)) return { kind, name, path }
  throw new UsageError(
    `${quoted(name)} cannot be the name of a directory. Choose one of letters, digits, '.', '_' and '-', ` +
      `other than 'locks' and 'quorum-level…': ${flagOf[kind]} NAME=PATH`
  )
}
