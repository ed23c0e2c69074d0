/** The versions that can be compared. Each runs on its own simulator, with its own simulated connections of clients. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { KeyvStore } from '../../../lib/add-ons/adapters/keyv.ts'
import * as queues from '../../../lib/add-ons/queue/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { compareVersions } from '../../../scripts/release/versions.ts'
import { ClientSockets } from '../../sim/harness/client-sockets.ts'
import { importReleased, releasedSource } from '../../support/released.ts'
import type { Release } from '../../support/releases.ts'
import { releases } from '../../support/releases.ts'

/** The name of the code in the working tree. */
export const TREE = 'tree'
/** The first release with tables and queues. */
const OLDEST = '0.6.0'

const current = { ...queues, table, KeyvStore, SimCluster, ClientSockets }
const files = [
  'lib/add-ons/queue/index.ts', 'lib/add-ons/table/index.ts', 'lib/tools/sim/index.ts', 'test/sim/harness/client-sockets.ts',
  'lib/add-ons/adapters/keyv.ts'
]

export interface Version {
  readonly name: string
  /** The version in its `package.json`. */
  readonly number: string
  readonly exports: typeof current
}

/** `name` is a release, any revision of git, or `TREE`. */
export async function loadVersion (name: string): Promise<Version> {
  if (name === TREE) return { name: 'the working tree', number: numberIn('.'), exports: current }
  const release = releases.find(release => release.name === name) ?? revision(name)
  const number = numberIn(releasedSource(release))
  if (!isAtLeast(number, OLDEST)) throw new Error(`The programs need ${OLDEST} or later, and ${name} is ${number}`)
  return { name, number, exports: await importReleased(release, files) }
}

export function isAtLeast (number: string, least: string): boolean {
  return compareVersions(number, least) >= 0
}

function revision (name: string): Release {
  const commit = execFileSync('git', ['rev-parse', '--verify', `${name}^{commit}`], { encoding: 'utf8' }).trim()
  return { ...releases.at(-1)!, name: commit, commit }
}

function numberIn (folder: string): string {
  return (JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { version: string }).version
}
