/** What the tests of the manual's recipes share: outside programs, an installed package, and a data node. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { copyFile, cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Replicator } from '../../index.ts'
import type { ClientServer } from '../../lib/add-ons/serve/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import { bundle } from './cluster/compile.ts'
import { entryPoints } from './entry-points.ts'
import { npmEnvironment } from './from-npm.ts'
import { defer } from './toolkit.ts'

const PM2_VERSION = '7.0.4'
const run = promisify(execFile)

/** Installs packages that are too large to be dependencies into `.tmp/name`, once. Gives that folder. */
export async function installOnce (name: string, packages: readonly string[]): Promise<string> {
  const folder = resolve('.tmp', name)
  const done = join(folder, 'installed')
  if (!existsSync(done)) {
    await mkdir(folder, { recursive: true })
    await writeFile(join(folder, 'package.json'), '{ "private": true }\n')
    const flags = ['--ignore-scripts', '--no-audit', '--no-fund', '--no-update-notifier', '--loglevel=error']
    await run('npm', ['install', '--prefix', folder, ...flags, ...packages], { cwd: folder, env: npmEnvironment() })
    await writeFile(done, '')
  }
  return folder
}

/** The command `pm2`, run in `directory`, with a daemon of its own that ends after the test. */
export async function pm2In (
  t: Test, directory: string, variables: Record<string, string> = {}
): Promise<(...words: string[]) => Promise<string>> {
  const bin = join(await installOnce(`pm2-${PM2_VERSION}`, [`pm2@${PM2_VERSION}`]), 'node_modules/pm2/bin/pm2')
  const home = join(directory, 'pm2')
  await mkdir(home)
  await writeFile(join(home, 'module_conf.json'), JSON.stringify({ pm2: { sysmonit: 'false' } }))
  // These keep PM2 from contacting its makers.
  const offline = { PM2_DISCRETE_MODE: 'true', PM2_DISABLE_VERSION_CHECK: 'true', PM2_NO_INTERACTION: 'true' }
  const env = { PATH: process.env['PATH'], HOME: directory, PM2_HOME: home, ...offline, ...variables }
  const pm2 = async (...words: string[]): Promise<string> =>
    (await run(process.execPath, [bin, ...words], { env, cwd: directory })).stdout
  defer(t, () => pm2('kill'))
  return pm2
}

const compiledByEntries = new Map<string, string>()

/**
 * A folder in which these entry points of `quorum-level` are installed. `parent` must be within the repository, where
 * their dependencies are.
 */
export async function application (
  t: Test, parent = resolve('.tmp'), entries: readonly string[] = ['', '/client', '/lock']
): Promise<string> {
  const sources = entryPoints('.')
  const files = entries.map(entry => sources.get(`quorum-level${entry}`) as string)
  const compiled = compiledByEntries.getOrInsertComputed(entries.join(), () =>
    bundle(Object.fromEntries(files.map(file => [file.replace(/\.ts$/, ''), file]))))
  const directory = await mkdtemp(join(parent, 'app-'))
  defer(t, () => rm(directory, { recursive: true, force: true, maxRetries: 5 }))
  const installed = join(directory, 'node_modules', 'quorum-level')
  await cp(compiled, join(installed, 'dist'), { recursive: true })
  await copyFile('package.json', join(installed, 'package.json'))
  await writeFile(join(directory, 'package.json'), '{ "private": true }\n')
  return directory
}

export interface DataNode {
  readonly address: string
  readonly db: MemoryLevel
  readonly replicator: Replicator<MemoryLevel>
  readonly server: ClientServer
}

/** A cluster of one member in this process, which serves the clients with this secret on the loopback interface. */
export async function dataNode (t: Test, secret: string): Promise<DataNode> {
  const [host, [port]] = ['127.0.0.1', await freePorts(1) as [number]]
  const db = new MemoryLevel()
  const replicator = Replicator(db, { name: 'db1', host, port, secret: 'the secret of the members' })
  defer(t, () => db.close())
  const server = serve(replicator, { clients: [{ secret }] })
  await replicator.listen({ host, port })
  await replicator.ready()
  return { address: `${host}:${port}`, db, replicator, server }
}

/** Replaces a text of a recipe, such as an address, and throws if the recipe no longer has it. */
export function replaced (recipe: string, text: string, replacement: string): string {
  if (!recipe.includes(text)) throw new RangeError(`The recipe lacks ${text}`)
  return recipe.replace(text, replacement)
}

/** Options of `connect()` with which no result depends on the speed of the machine. */
export const patience = 'timeoutMs: 60_000, failureTimeoutMs: 30_000'
