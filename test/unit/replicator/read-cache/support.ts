import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import type { ReplicatorOptions } from '../../../../index.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

/** A ready node without peers. `make` creates its database. */
export async function oneNode (
  t: Test,
  options: ReplicatorOptions = {},
  make: (location: string) => ClassicLevel | Promise<ClassicLevel> = location => new ClassicLevel(location)
) {
  const made = make(await tempDirectory(t))
  const db: ClassicLevel<any, any> = made instanceof Promise ? await made : made
  const replicator = Replicator(db, { scrubIntervalMs: Infinity, ...options })
  defer(t, () => db.close())
  await replicator.ready()
  return { db, replicator }
}

export const times = <Item>(length: number, make: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => make(i))

export const puts = (keys: string[], value: string) => keys.map(key => ({ type: 'put' as const, key, value }))

/** How many hits the node counts during `read`. */
export async function hitsOf (replicator: Replicator<any>, read: () => Promise<unknown>): Promise<number> {
  const before = replicator.stats().cache!.hits
  await read()
  return replicator.stats().cache!.hits - before
}
