import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { scratch } from './build.ts'

export const pouchdbPackage = 'pouchdb-node@9.0.0'
export const etcd3Package = 'etcd3@1.1.2'
export const ioredisPackage = 'ioredis@6.2.0'
export const pgPackage = 'pg@8.23.1'
export const graphilePackage = 'graphile-worker@0.17.3'
export const bullmqPackage = 'bullmq@6.9.0'
export const dexiePackage = 'dexie@4.4.7'
export const dexieHooksPackage = 'dexie-react-hooks@4.4.0'
export const searchIndexPackage = 'search-index@6.0.1'
export const dynalitePackage = 'dynalite@4.0.0'
export const pouchdbServerPackage = 'pouchdb-server@4.2.0'
export const norchPackage = 'norch@1.0.1'
export const rocksdbPackage = '@nxtedition/rocksdb@12.2.12'

/**
 * Installs a package for the bench alone, once, and returns the directory. They are no devDependencies: PouchDB alone has some 65 packages
 * and two native addons, which no test needs. Throws with what npm said.
 */
export function installPackage (name: string, note: (text: string) => void, ...peers: string[]): string {
  const folder = join(scratch, name)
  // Written last, so that an interrupted installation is repeated.
  const done = join(folder, 'installed')
  if (existsSync(done)) return folder
  note(`installing ${name} in ${folder}`)
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{ "private": true }\n')
  const args = ['install', '--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error', name, ...peers]
  const { status, error, stderr } = spawnSync('npm', args, { cwd: folder, encoding: 'utf8' })
  if (status !== 0) throw new Error(`npm could not install ${name}: ${error?.message ?? stderr}`)
  writeFileSync(done, '')
  return folder
}
