/** A copy of examples/standby as a user has it: with its libraries and this package installed. */
import { createHash } from 'node:crypto'
import { copyFileSync, cpSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { bundle } from '../cluster/compile.ts'
import { entryPoints } from '../entry-points.ts'
import { temporaryFolder } from '../folders.ts'
import { installFromNpm } from '../from-npm.ts'

/** The libraries that the tests need in addition, in the versions that docs/locks.md names. */
export const testedLibraries: readonly string[] = ['y-leveldb@0.2.0', 'yjs@13']

export function exampleLibraries (): string[] {
  const { dependencies } = JSON.parse(readFileSync('examples/standby/package.json', 'utf8'))
  return Object.entries(dependencies).map(entry => entry.join('@'))
}

/** Returns the project's folder, which exists as long as this process. */
export function standbyProject (morePackages: readonly string[] = []): string {
  const packages = [...exampleLibraries(), ...morePackages]
  const libraries = installFromNpm(`standby-${createHash('sha256').update(packages.join()).digest('hex').slice(0, 8)}`, packages)
  const parent = temporaryFolder('standby-project-')
  symlinkSync(join(libraries, 'node_modules'), join(parent, 'node_modules'), 'junction')

  const project = join(parent, 'project')
  cpSync('examples/standby', project, { recursive: true })
  const sources = entryPoints('.')
  const files = ['', '/archive', '/lock', '/monitor'].map(name => sources.get(`quorum-level${name}`) as string)
  const compiled = bundle(Object.fromEntries(files.map(file => [file.replace(/\.ts$/, ''), file])))
  cpSync(compiled, join(project, 'node_modules/quorum-level/dist'), { recursive: true })
  copyFileSync('package.json', join(project, 'node_modules/quorum-level/package.json'))
  return project
}
