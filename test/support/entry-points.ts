import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

interface Manifest {
  readonly exports: Readonly<Record<string, string | { default: string }>>
  readonly bin?: Readonly<Record<string, string>>
}

const manifestOf = (root: string): Manifest => JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as Manifest
const sourceOf = (built: string): string => built.replace(/^(\.\/)?dist\//, '').replace(/\.js$/, '.ts')

/** The entry points of the source tree in `root`, such as `quorum-level/lock`, each with its source file relative to `root`. */
export function entryPoints (root: string): Map<string, string> {
  return new Map(Object.entries(manifestOf(root).exports).flatMap(([subpath, target]) => {
    return typeof target === 'string' ? [] : [[`quorum-level${subpath.slice(1)}`, sourceOf(target.default)] as const]
  }))
}

/** The source file of the command `quorum-level`; null if that version has none. */
export function commandFile (root: string): string | null {
  const built = manifestOf(root).bin?.['quorum-level']
  return built === undefined ? null : resolve(root, sourceOf(built))
}

export async function importEntry<Module> (root: string, name: string): Promise<Module> {
  const file = entryPoints(root).get(name)
  if (file === undefined) throw new Error(`${root} has no entry point ${name}`)
  return await import(pathToFileURL(resolve(root, file)).href) as Module
}
