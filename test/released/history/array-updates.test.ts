/** The same seeded updates of arrays on 0.8.0, 0.9.0 and this version, judged by a model that pairs nothing. */
import { isDeepStrictEqual } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { arrayUpdate } from '../../support/array-updates.ts'
import { currentPackage, releasedPackage } from '../../support/packages.ts'
import { hasDefaultSeeds } from '../../support/seeds.ts'
import { searchSeeds } from '../../support/tier.ts'
import { defer } from '../../support/toolkit.ts'

test('an update stores what its function has set, and what 0.9.0 stored rightly', { timeout: 600_000 }, async t => {
  t.capture(console as any, 'warn')
  const tables = [await releasedPackage('0.8.0'), await releasedPackage('0.9.0'), currentPackage].map(({ Replicator, table }) => {
    const node = Replicator(new MemoryLevel())
    defer(t, () => node.db.close())
    return (options: any) => table(node, 'rows', options)
  })
  const found: Record<string, string[]> = {}
  for (const seed of searchSeeds(3000, 4)) {
    const update = arrayUpdate(seed)
    const [older, last, now] = await Promise.all(tables.map(table => update.run(table)))
    const note = (kind: string) => (found[kind] ??= []).push(`${update.text}; 0.9.0: ${JSON.stringify(last)}; now: ${JSON.stringify(now)}`)
    const isRight = (result: unknown) => Array.isArray(result) && update.isRight(result)
    if (Array.isArray(now) && !isRight(now)) note('wrong')
    if (!Array.isArray(now) && (update.isPlain || !update.isAmbiguous)) note('refused without a reason')
    if (Array.isArray(last) && !isRight(last)) note('wrong in 0.9.0')
    if (isRight(last) && !isDeepStrictEqual(now, last)) note(update.isAmbiguous && !update.isPlain ? 'a lucky guess of 0.9.0' : 'changed since 0.9.0')
    if (isRight(older) && !Array.isArray(now)) note('right in 0.8.0, and refused')
  }
  for (const [kind, { length }] of Object.entries(found)) t.comment(`${kind}: ${length}`)
  for (const kind of ['wrong', 'refused without a reason', 'changed since 0.9.0']) t.deepEqual(found[kind]?.slice(0, 5), undefined, kind)
  if (hasDefaultSeeds) t.ok(found['wrong in 0.9.0'], 'the search finds the wrong pairs of 0.9.0')
})
