/** Lists folders of the repository without the files of editors. It goes by names, because a ZIP has no git. */
import { readdirSync } from 'node:fs'

const ownHiddenNames = ['.ci', '.dockerignore', '.gitattributes', '.github', '.gitignore', '.npmrc']

/** Whether an editor, a merge or a file manager made this file or folder: `.idea`, `.#a.ts` or `a.ts~`, for example. */
export function isStray (name: string): boolean {
  return /^[.#]|~$|\.(bak|orig|rej|swp)$|^Thumbs\.db$/.test(name) && !ownHiddenNames.includes(name)
}

/** Like `readdirSync()`, but without stray files. */
export function listSources (folder: string | URL, { recursive = false } = {}): string[] {
  return readdirSync(folder, { recursive, encoding: 'utf8' }).filter(path => !path.split(/[\\/]/).some(isStray))
}
