/** Packages that are not in the lock file. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

/**
 * Installs `packages` into a folder of `.tmp`, once for each `name`, and imports a module with this `source` from there.
 * `unpacked` names a package that is unpacked into `./package`, without its dependencies.
 */
export async function importFromNpm<Exports> (
  name: string, packages: readonly string[], source: string, unpacked?: string
): Promise<Exports> {
  const folder = resolve('.tmp', name.replaceAll(/[/:]/g, '-'))
  // Written last, so that an interrupted installation is repeated.
  const index = join(folder, 'index.mjs')
  if (!existsSync(index)) {
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'package.json'), '{ "private": true }\n')
    const run = (command: string, ...args: string[]): string => execFileSync(command, args, { cwd: folder, encoding: 'utf8' })
    run('npm', 'install', '--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error', ...packages)
    if (unpacked !== undefined) run('tar', '-xzf', run('npm', 'pack', '--ignore-scripts', '--loglevel=error', unpacked).trim())
    writeFileSync(index, source)
  }
  return await import(pathToFileURL(index).href) as Exports
}
