import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { scratch } from './build.ts'

export const pouchdbPackage = 'pouchdb-node@9.0.0'

/**
 * Installs PouchDB for the bench alone, once, and returns the directory. It is no devDependency: it has some 65 packages and two native
 * addons, which no test needs. Throws with what npm said.
 */
export function installPouchdb (note: (text: string) => void): string {
  const folder = join(scratch, pouchdbPackage)
  // Written last, so that an interrupted installation is repeated.
  const done = join(folder, 'installed')
  if (existsSync(done)) return folder
  note(`installing ${pouchdbPackage} in ${folder}`)
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{ "private": true }\n')
  const args = ['install', '--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error', pouchdbPackage]
  const { status, error, stderr } = spawnSync('npm', args, { cwd: folder, encoding: 'utf8' })
  if (status !== 0) throw new Error(`npm could not install ${pouchdbPackage}: ${error?.message ?? stderr}`)
  writeFileSync(done, '')
  return folder
}
