/** Builds a page for each contender. Ours have the copy, the mutators and the queries of examples/react/README.md. */
import { cp, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { build } from 'vite'
import { queries, reactPackages, writeProject } from '../../support/react-guide.ts'
import { scratch } from '../build.ts'
import { dexieHooksPackage, dexiePackage, installPackage } from '../peer-packages.ts'
import type { Bench } from '../scenario.ts'

const isSettled = `
  import { state } from './copy.js'
  export const isSettled = () => state.getSnapshot().status === 'live' && state.getSnapshot().pending.length === 0
`

/** Resolves with the folder of the project. Its `site` has a folder for each contender. */
export async function buildSite ({ folder, note }: Bench): Promise<string> {
  const installed = installPackage(dexiePackage, note, dexieHooksPackage, ...reactPackages)
  await symlink(join(installed, 'node_modules'), join(folder, 'node_modules'))
  const root = join(folder, 'project')
  await writeProject(root, join(scratch, 'build'))
  await cp(new URL('list.jsx', import.meta.url), join(root, 'main.jsx'))
  const sources = {
    collection: queries.collection + isSettled,
    'TanStack DB': queries['TanStack DB'] + isSettled,
    Dexie: await readFile(new URL('dexie.js', import.meta.url), 'utf8')
  }
  // Vite sets NODE_ENV, which the processes of later scenarios would inherit.
  const hadMode = process.env.NODE_ENV !== undefined
  for (const [name, source] of Object.entries(sources)) {
    await writeFile(join(root, 'issues.js'), source)
    await build({ root, base: './', logLevel: 'error', build: { outDir: join('site', name) } })
  }
  if (!hadMode) delete process.env.NODE_ENV
  return root
}
