/**
 * The exports of this version and of a release in the same shape, so that a test can run both side by side:
 *
 *     const old = await releasedPackage('2.0.0')
 *     const sync = old.exchange(old.Replicator(db), { db, folder })
 *
 * An add-on works only with a replicator of its own package. `releasedPackage()` needs the git history.
 */
import { Replicator } from '../../index.ts'
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'
import { archive, restore, verify } from '../../lib/add-ons/archive/index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { exchange, s3 } from '../../lib/add-ons/exchange/index.ts'
import { mirror } from '../../lib/add-ons/live/client/index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import { acquire, runOnOne, tryAcquire } from '../../lib/add-ons/lock/index.ts'
import { monitor, monitorServer } from '../../lib/add-ons/monitor/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { entryPoints } from './entry-points.ts'
import { mixedReleases } from './left-out.ts'
import { importReleased, releasedFile, releasedSource } from './released.ts'
import type { Release } from './releases.ts'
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
  monitor,
  monitorServer,
  connect,
  serve,
  table,
  queue
}

/** With the types of this version. A release lacks what came after it. */
export type Package = typeof currentPackage

const subpaths = [
  '', 'keyv', 'rate-limit', 'session', 'archive', 'exchange', 'live', 'live/client', 'lock', 'monitor', 'client', 'serve',
  'table', 'queue'
]
const loaded = new Map<string, Promise<Package>>()

/** The compiled release is shared by all test processes. */
export async function releasedPackage (name: string): Promise<Package> {
  const loading = loaded.get(name) ?? loadPackage(releaseNamed(name))
  loaded.set(name, loading)
  return await loading
}

/** Like `runCommand()`, with the code of the release. */
export async function releasedCommand (name: string): Promise<(words: readonly string[]) => Promise<Ended>> {
  const release = releaseNamed(name)
  const files = ['bin/commands.ts', releasedFile(release, 'lib/tools/command/run.ts', 'lib/command/run.ts')]
  const program = await importReleased<Program>(release, files)
  return async (words) => await runCommand(words, false, '', program)
}

export interface Version {
  /** For the names of tests. */
  readonly name: string
  load (): Promise<Package>
}

/** Each release that mixes with this version, paired with it in both orders. `--ci` takes only the last. */
export function versionPairs (): Array<[Version, Version]> {
  return mixedReleases.flatMap(({ name }): Array<[Version, Version]> => {
    const released = { name, load: () => releasedPackage(name) }
    return [[released, thisVersion], [thisVersion, released]]
  })
}

export const thisVersion: Version = { name: 'this version', load: async () => currentPackage }

async function loadPackage (release: Release): Promise<Package> {
  const entries = entryPoints(releasedSource(release))
  const files = subpaths.flatMap((subpath) => entries.get(`quorum-level/${subpath}`.replace(/\/$/, '')) ?? [])
  return await importReleased(release, files)
}
