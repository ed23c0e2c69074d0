/** The project of examples/react/README.md, for its test and for the bench. */
import { cp, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { manual } from './toolkit.ts'

const guide = manual('examples/react/README.md')

export const reactPackages: readonly string[] = [
  'react@19.3.1', 'react-dom@19.3.1', ...guide.block('install TanStack DB').split(/\s/).filter(word => word.startsWith('@'))
]

/** The two versions of `issues.js`. */
export const queries = {
  collection: guide.block('issues.js'),
  'TanStack DB': guide.block('issues.js with TanStack DB')
}

/** Writes every other file as it is printed, and installs the compiled library in `dist` as `quorum-level`. */
export async function writeProject (folder: string, dist: string): Promise<void> {
  await cp(dist, join(folder, 'node_modules/quorum-level/dist'), { recursive: true })
  await cp('package.json', join(folder, 'node_modules/quorum-level/package.json'))
  // These two keep the repository's own settings from applying.
  await writeFile(join(folder, 'package.json'), '{ "type": "module" }')
  await writeFile(join(folder, 'tsconfig.json'), '{}')
  for (const name of ['mutators.js', 'server.js', 'vite.config.js', 'copy.js', 'index.html', 'main.jsx']) {
    await writeFile(join(folder, name), guide.block(name))
  }
}
