/**
 * The exports of this version and of a release in the same shape, so that a test can run both side by side:
 *
 *     const old = await releasedPackage('0.3.0')
 *     const sync = old.exchange(old.Replicator(new MemoryLevel()), { folder })
 *
 * An add-on works only with a replicator of its own package. `releasedPackage()` needs the git history.
 */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Replicator } from '../../index.ts'
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'
import { archive, restore, verify } from '../../lib/add-ons/archive/index.ts'
import { exchange, s3 } from '../../lib/add-ons/exchange/index.ts'
import { mirror } from '../../lib/add-ons/live/client/index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import { acquire, runOnOne, tryAcquire } from '../../lib/add-ons/lock/index.ts'
import { monitor } from '../../lib/add-ons/monitor/index.ts'
import { bundle } from './cluster/compile.ts'
import { entryPoints } from './entry-points.ts'
import { releasedSource } from './released.ts'
import { releaseNamed } from './releases.ts'
import type { Ended, Program } from './run-command.ts'
import { runCommand } from './run-command.ts'

export const currentPackage = {
  Replicator,
  KeyvStore,
  RateLimitStore,
  SessionStore,
  archive,
  restore,
  verify,
  exchange,
  s3,
  mirror,
  live,
  acquire,
  runOnOne,
  tryAcquire,
  monitor
}

/** With the types of this version. A release lacks what came after it. */
export type Package = typeof currentPackage

const subpaths = ['', 'keyv', 'rate-limit', 'session', 'archive', 'exchange', 'live', 'live/client', 'lock', 'monitor']
const loaded = new Map<string, Promise<Package>>()

/** Compiles the release, once for each process. */
export async function releasedPackage (name: string): Promise<Package> {
  const loading = loaded.get(name) ?? loadPackage(releasedSource(releaseNamed(name)))
  loaded.set(name, loading)
  return await loading
}

/** Like `runCommand()`, with the code of the release. */
export async function releasedCommand (name: string): Promise<(words: readonly string[]) => Promise<Ended>> {
  const program = await load<Program>(releasedSource(releaseNamed(name)), ['bin/commands.ts', 'lib/command/run.ts'])
  return async (words) => await runCommand(words, false, '', program)
}

async function loadPackage (root: string): Promise<Package> {
  const entries = entryPoints(root)
  const files = subpaths.flatMap((subpath) => entries.get(`quorum-level/${subpath}`.replace(/\/$/, '')) ?? [])
  return await load(root, files)
}

/** Gives the exports of all these files in one object. */
async function load<Exports> (root: string, files: readonly string[]): Promise<Exports> {
  const folder = bundle(Object.fromEntries(files.map((file, i) => [`entry-${i}`, join(root, file)])))
  const modules = files.map(async (_, i) => await import(pathToFileURL(join(folder, `entry-${i}.js`)).href) as object)
  return Object.assign({}, ...await Promise.all(modules)) as Exports
}
