/** The code of the releases. Whatever imports this file needs the git history. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { bundle } from './cluster/compile.ts'
import type { Release } from './releases.ts'

/** The source of a release, from the history of this repository, with the dependencies of today. Gives the folder. */
export function releasedSource (release: Release): string {
  const folder = resolve('.tmp', `released-${release.name}`)
  if (existsSync(folder)) return folder
  const draft = `${folder}-${process.pid}`
  const input = archive(release)
  mkdirSync(draft, { recursive: true })
  execFileSync('tar', ['-x', '-C', draft], { input })
  symlinkSync(resolve('node_modules'), join(draft, 'node_modules'))
  try {
    renameSync(draft, folder)
  } catch (error) {
    // Another process was faster.
    if (!existsSync(folder)) throw error
    rmSync(draft, { recursive: true })
  }
  return folder
}

/** The module that exports the released `Replicator`, as plain JavaScript. */
export function releasedEntry (release: Release): string {
  const folder = bundle({ released: join(releasedSource(release), 'index.ts') })
  return pathToFileURL(join(folder, 'released.js')).href
}

function archive ({ commit }: Release): Buffer {
  try {
    return execFileSync('git', ['archive', commit], { maxBuffer: 2 ** 28, stdio: ['ignore', 'pipe', 'pipe'] })
  } catch (error) {
    throw new Error(`These tests run the release ${commit}, which the history of this clone lacks. ` +
      'If the clone is shallow, run: git fetch --unshallow', { cause: error })
  }
}
