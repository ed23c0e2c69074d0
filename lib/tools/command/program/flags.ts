/** The flags that say which of a program's directories and files are replicated, and under which names. */
import { basename, join, resolve } from 'node:path'
import { quoted } from '../../../base/quoted.ts'
import type { Kind } from '../../../run/catalog.ts'
import type { Declaration } from '../../../run/declarations.ts'
import { flagOf } from '../../../run/declarations.ts'
import { covers, LOSS, realPathSync } from '../../../run/file-rules.ts'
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
  file: { value: '[NAME=]PATH', many: true, what: 'a file of up to 1 MiB to replicate, such as a key or settings' },
  local: { value: 'PATH', many: true, what: "a folder, Level directory or file that may be lost; also like './*.log'" }
} as const

export const UNDECLARED = "Declare the program's directories with --level or --level-folder"

export function readDeclarations (flags: ParsedOptions<typeof declarationOptions>): Declaration[] {
  if (process.platform === 'win32') throw new UsageError('This command needs Linux or macOS: Windows is not supported')
  const replicated = [
    ...flags.level.map(text => readDeclaration('directory', text)),
    ...flags['level-folder'].map(text => readDeclaration('folder', text)),
    ...flags.file.map(text => readDeclaration('file', text))
  ]
  const twice = replicated.find(({ name }, i) => replicated.findIndex(other => other.name === name) < i)
  if (twice !== undefined) throw new UsageError(`Two paths have the name '${twice.name}'. Name them: NAME=PATH`)
  return [...replicated, ...flags.local.map(readLocal)]
}

function readLocal (text: string): Declaration {
  const given = directoryOf(text)
  const path = resolve(given)
  // No real name has this character, so only a path that covers every name matches.
  if (!covers(realPathSync(path), join(process.cwd(), '\0'))) return { kind: 'local', name: '', path, given }
  throw new UsageError(
    `--local ${quoted(text)} covers the whole working directory, so any file could be lost unnoticed. Name the ` +
      `folders and files that may be lost, like --local ./cache --local './*.log'. ${LOSS}`
  )
}

function readDeclaration (kind: Kind | 'file', text: string): Declaration {
  const [, named, rest = text] = /^([^/=]*)=(.*)$/s.exec(text) ?? []
  const given = directoryOf(rest)
  const path = resolve(given)
  const name = named?.trim() ?? basename(path)
  if (kind === 'file' && rest.includes('*')) throw new UsageError('--file takes no pattern: give it once for each file')
  // Nodes keep records of their own in the reserved sublevels.
  if (/^(?!\.\.?$|quorum-level|locks$)[\w.@+-]{1,100}$/.test(name)) return { kind, name, path, given }
  throw new UsageError(
    `${quoted(name)} cannot be the name of a ${kind === 'file' ? kind : 'directory'}. Choose one of letters, ` +
      `digits, '.', '_' and '-', other than 'locks' and 'quorum-level…': ${flagOf[kind]} NAME=PATH`
  )
}
