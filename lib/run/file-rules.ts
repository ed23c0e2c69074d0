/** Which files the program may change. The supervisor writes the rules, and both it and the preload apply them. */
import { realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

/** In the term's folder. */
export const RULES_FILE = 'rules.json'
/** The subfolder with an adopted directory's files. Beside the placeholder, LevelDB's `repair()` would use them. */
export const OLD_TABLES = 'tables-before-adoption'
/** LevelDB needs a file of this name to create or repair a database, so a placeholder's folder keeps it from both. */
export const BARRIER = '000001.dbtmp'
/** Each message that advises `--local` has this too. */
export const LOSS = 'Whatever --local covers is gone after each takeover'

/** A `file` is replicated, and a `local` one may be lost. A change of any other pins the program to its machine. */
export type FileKind = 'file' | 'local' | 'undeclared'

/** Real paths, the longest first. In a `local` one, `*` stands for any part of a name. */
export type FileRules = ReadonlyArray<readonly [path: string, kind: FileKind]>

const PACKAGE_CACHE = /\/node_modules\/\.(cache|vite[\w-]*)(\/|$)/
/** What programs and libraries such as write-file-atomic add to a name, for a file that they rename afterwards. */
const DRAFT_SUFFIX = /^(~|\.new|\.tmp.*|[.-][\w.-]+\.tmp|\.[\da-f]{5,})?$/

export function kindOf (rules: FileRules, path: string): FileKind {
  const files = rules.flatMap(([one, kind]) => kind === 'file' ? [one] : [])
  if (files.includes(path)) return 'file'
  if (PACKAGE_CACHE.test(path) || files.some(file => isDraft(path, file))) return 'local'
  const rule = rules.find(([one, kind]) => kind !== 'file' && (kind === 'local' ? covers : isWithin)(one, path))
  return rule?.[1] ?? 'undeclared'
}

function isDraft (path: string, file: string): boolean {
  const [name, original] = [basename(path), basename(file)]
  return dirname(path) === dirname(file) &&
    [original, `.${original}`].some(start => name.startsWith(start) && DRAFT_SUFFIX.test(name.slice(start.length)))
}

/** Whether the path matches the pattern, or is below a match. */
export function covers (pattern: string, path: string): boolean {
  if (!pattern.includes('*')) return isWithin(pattern, path)
  const names = path.split('/')
  return pattern.split('/').every((part, i) => i < names.length && matches(part, names[i] as string))
}

/** Takes linear time, since callers of the program may choose the name. */
function matches (pattern: string, name: string): boolean {
  const [first = '', ...middle] = pattern.split('*')
  const last = middle.pop()
  if (last === undefined) return name === first
  if (!name.startsWith(first)) return false
  let at = first.length
  for (const piece of middle) {
    if (!name.includes(piece, at)) return false
    at = name.indexOf(piece, at) + piece.length
  }
  return at <= name.length - last.length && name.endsWith(last)
}

/** The entry of a pin that covers a path. `FOLDER/*` stands for all below a folder. */
export function entryFor (entries: readonly string[], path: string): string | undefined {
  return entries.find(entry => entry === path || (entry.endsWith('/*') && isWithin(dirname(entry), path)))
}

export function isWithin (parent: string, path: string): boolean {
  return path === parent || path.startsWith(parent.endsWith('/') ? parent : `${parent}/`)
}

/** Resolves the links of an absolute path, whose last components need not exist. */
export function realPathSync (path: string): string {
  const missing: string[] = []
  for (let existing = path; ; existing = dirname(existing)) {
    try {
      return join(realpathSync.native(existing), missing.reverse().join('/'))
    } catch {
      if (existing === dirname(existing)) return path
      missing.push(basename(existing))
    }
  }
}
