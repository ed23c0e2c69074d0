/** The code of the releases. Whatever imports this file needs the git history. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { DatabaseReplicator } from '../../lib/replicator/replicator.ts'
import { bundle } from './cluster/compile.ts'
import { writeProgram } from './cluster/programs.ts'
import { cachedFolder } from './folders.ts'
import type { Release } from './releases.ts'

/** The source of a release, from the history of this repository, with the dependencies of today. Gives the folder. */
export function releasedSource (release: Release): string {
  return cachedFolder(`released-${release.name}`, (draft) => {
    const input = archive(release)
    mkdirSync(draft, { recursive: true })
    execFileSync('tar', ['-x', '-C', draft], { input })
    symlinkSync(resolve('node_modules'), join(draft, 'node_modules'))
    // The releases up to 1.2.0 call the validator in a way that its version 5 refuses.
    const user = join(draft, 'lib/add-ons/http-api/row-check.ts')
    if (existsSync(user) && readFileSync(join(draft, 'package.json'), 'utf8').includes('json-schema": "^4')) {
      writeFileSync(user, readFileSync(user, 'utf8').replaceAll('@cfworker/json-schema', 'json-schema4'))
    }
  })
}

/** These source files of a release as plain JavaScript modules, which share their imports. Gives their paths. */
export function compileReleased (release: Release, files: readonly string[]): string[] {
  const hash = createHash('sha256').update(files.join()).digest('hex').slice(0, 12)
  const folder = cachedFolder(`released-${release.name}-${hash}`, (draft) => {
    const root = releasedSource(release)
    renameSync(bundle(Object.fromEntries(files.map((file, i) => [`entry-${i}`, resolve(root, file)]))), draft)
  })
  return files.map((_, i) => join(folder, `entry-${i}.js`))
}

/** The exports of these source files of a release, in one object. */
export async function importReleased<Exports> (release: Release, files: readonly string[]): Promise<Exports> {
  const modules = compileReleased(release, files).map(async (path) => await import(pathToFileURL(path).href) as object)
  return Object.assign({}, ...await Promise.all(modules)) as Exports
}

/** The module that exports the released `Replicator`, as plain JavaScript. */
export function releasedEntry (release: Release): string {
  const folder = cachedFolder(`released-${release.name}-${process.version}`, (draft) => {
    writeProgram(join(releasedSource(release), 'index.ts'), draft, 'index')
  })
  return pathToFileURL(join(folder, 'index.js')).href
}

/** The first of these files that the release has: modules have moved between releases. */
export function releasedFile (release: Release, ...candidates: string[]): string {
  const file = candidates.find((file) => existsSync(join(releasedSource(release), file)))
  if (file === undefined) throw new Error(`Release ${release.name} has none of ${candidates.join(', ')}`)
  return file
}

/** The class that a machine of the simulator runs. */
export async function releasedProgram (release: Release): Promise<typeof DatabaseReplicator> {
  const file = releasedFile(release, 'lib/replicator/replicator.ts', 'lib/replicator.ts')
  return (await importReleased<{ DatabaseReplicator: typeof DatabaseReplicator }>(release, [file])).DatabaseReplicator
}

function archive ({ commit }: Release): Buffer {
  try {
    return execFileSync('git', ['archive', commit], { maxBuffer: 2 ** 28, stdio: ['ignore', 'pipe', 'pipe'] })
  } catch (error) {
    throw new Error(`These tests run the release ${commit}, which the history of this clone lacks. ` +
      'If the clone is shallow, run: git fetch --unshallow', { cause: error })
  }
}
