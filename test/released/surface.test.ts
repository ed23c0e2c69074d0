/** Every public name of a release is still there. New ones may come. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../index.ts'
import type { Declared } from '../support/declared-surface.ts'
import { declaredIn } from '../support/declared-surface.ts'
import { observeSurface } from '../support/observed-surface.ts'
import { readFixture } from '../support/released-fixtures.ts'
import { releases } from '../support/releases.ts'

const timeout = 120_000

function assertNoneMissing (t: Test, fixture: string, namesAt: (where: string) => readonly string[]): void {
  for (const release of releases) {
    const pinned = Object.entries(readFixture<Record<string, string[]>>(release, fixture))
    const missing = pinned.flatMap(([where, names]) => {
      const present = new Set(namesAt(where))
      return names.filter((name) => !present.has(name)).map((name) => `${where}: ${name}`)
    })
    t.deepEqual(missing, [], `${pinned.flatMap(([, names]) => names).length} names of ${release.name}`)
  }
}

test('the types declare every export, method, option, event, field and code of the releases', { timeout }, async (t) => {
  assertNoneMissing(t, 'declared', declaredIn('.'))
})

test('a running version shows every export, field, command, flag, route and metric of the releases', { timeout }, async (t) => {
  const observed = await observeSurface('.')
  assertNoneMissing(t, 'observed', (where) => observed[where] ?? [])
})

for (const release of releases) {
  test(`a replicator takes every option of ${release.name}`, { timeout }, async (t) => {
    const names = readFixture<Declared>(release, 'declared')['quorum-level ReplicatorOptions'] ?? []
    t.ok(names.includes('minConsensus'), `${names.length} options`)
    const db = new MemoryLevel()
    const replicator = Replicator(db, Object.fromEntries(names.map((name) => [name, undefined])))
    await replicator.ready()
    await replicator.close()
    await db.close()
  })
}
