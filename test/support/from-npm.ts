/** Packages that are not in the lock file. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { cachedFolder } from './folders.ts'

/** The environment with the extra CA certificates that the runner has removed, which a private registry may need. */
export function npmEnvironment (): NodeJS.ProcessEnv {
  return { NODE_EXTRA_CA_CERTS: process.env.TEST_EXTRA_CA_CERTS, ...process.env }
}

/**
 * Installs `packages` into a folder of `.tmp`, once for each `name`, and imports a module with this `source` from there.
 * `unpacked` names a package that is unpacked into `./package`, without its dependencies. Processes that do so at the
 * same time each install a copy, and all use the first that is complete.
 */
export async function importFromNpm<Exports> (
  name: string, packages: readonly string[], source: string, unpacked?: string
): Promise<Exports> {
  return await import(pathToFileURL(join(installFromNpm(name, packages, source, unpacked), 'index.mjs')).href) as Exports
}

/** Like `importFromNpm()`, but returns the folder. */
export function installFromNpm (name: string, packages: readonly string[], source = '', unpacked?: string): string {
  return cachedFolder(name.replaceAll(/[/:]/g, '-'), (draft) => {
    rmSync(draft, { recursive: true, force: true })
    mkdirSync(draft, { recursive: true })
    writeFileSync(join(draft, 'package.json'), '{ "private": true }\n')
    const run = (command: string, ...args: string[]): string =>
      execFileSync(command, args, { cwd: draft, env: npmEnvironment(), encoding: 'utf8' })
    run('npm', 'install', '--prefix', draft, '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error', ...packages)
    if (unpacked !== undefined) run('tar', '-xzf', run('npm', 'pack', '--ignore-scripts', '--loglevel=error', unpacked).trim())
    writeFileSync(join(draft, 'index.mjs'), source)
  })
}
