/** The same seeded updates of arrays and of nested objects on releases and on this version, judged by models. */
import { isDeepStrictEqual } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { arrayUpdate } from '../../support/array-updates.ts'
import { nestedUpdate } from '../../support/nested-updates.ts'
import { currentPackage, releasedPackage } from '../../support/packages.ts'
import { hasDefaultSeeds } from '../../support/seeds.ts'
import { searchSeeds } from '../../support/tier.ts'
import { defer } from '../../support/toolkit.ts'

/** For each of these releases, and then for this version, a function that opens a table on a node of its own. */
async function tablesOf (t: test.Test, releases: Array<Parameters<typeof releasedPackage>[0]>) {
  return [...await Promise.all(releases.map(release => releasedPackage(release))), currentPackage].map(({ Replicator, table }) => {
    const node = Replicator(new MemoryLevel())
    defer(t, () => node.db.close())
    return (options: any) => table(node, 'rows', options)
  })
}

test('an update stores what its function has set, and what 0.9.0 stored rightly', { timeout: 600_000 }, async t => {
  t.capture(console as any, 'warn')
  const tables = await tablesOf(t, ['0.8.0', '0.9.0'])
  const found: Record<string, string[]> = {}
  for (const seed of searchSeeds(3000, 4)) {
    const update = arrayUpdate(seed)
    const [older, last, now] = await Promise.all(tables.map(table => update.run(table)))
    const note = (kind: string) => (found[kind] ??= []).push(`${update.text}; 0.9.0: ${JSON.stringify(last)}; now: ${JSON.stringify(now)}`)
    const isRight = (result: unknown) => Array.isArray(result) && update.isRight(result)
    if (Array.isArray(now) && (update.isOutdated || !isRight(now))) note('wrong')
    if (update.isOutdated) continue
    if (!Array.isArray(now) && (update.isPlain || !update.isAmbiguous)) note('refused without a reason')
    if (Array.isArray(last) && !isRight(last)) note('wrong in 0.9.0')
    if (isRight(last) && !isDeepStrictEqual(now, last)) note(update.isAmbiguous && !update.isPlain ? 'a lucky guess of 0.9.0' : 'changed since 0.9.0')
    if (isRight(older) && !Array.isArray(now)) note('right in 0.8.0, and refused')
  }
  for (const [kind, { length }] of Object.entries(found)) t.comment(`${kind}: ${length}`)
  for (const kind of ['wrong', 'refused without a reason', 'changed since 0.9.0']) t.deepEqual(found[kind]?.slice(0, 5), undefined, kind)
  if (hasDefaultSeeds) t.ok(found['wrong in 0.9.0'], 'the search finds the wrong pairs of 0.9.0')
})

test('an update that repairs a row removes known fields, and keeps unknown ones', { timeout: 600_000 }, async t => {
  t.capture(console as any, 'warn')
  const tables = await tablesOf(t, ['0.9.0', '1.0.0-rc.1'])
  const wrong: string[] = []
  const seen = new Set<string>()
  for (const seed of searchSeeds(400, 4)) {
    const { text, expected, isRepair, setsUnknown, run } = nestedUpdate(seed)
    const [older, last, now] = await Promise.all(tables.map(run))
    const isRight = setsUnknown ? /address\.extra: .*strips/.test(String(now)) : isDeepStrictEqual(now, expected)
    if (!isRight) wrong.push(`${text}; now: ${JSON.stringify(now)}`)
    if (!isRepair && !setsUnknown && !isDeepStrictEqual(now, older)) wrong.push(`${text}; 0.9.0: ${JSON.stringify(older)}`)
    if (typeof last === 'string') seen.add('a refusal')
    if (last.roles?.bo && !expected.roles.bo) seen.add('a removed role')
    if (last.pay?.card && !expected.pay.card) seen.add('a replaced variant')
  }
  t.deepEqual(wrong.slice(0, 5), [])
  if (hasDefaultSeeds) t.deepEqual([...seen].sort(), ['a refusal', 'a removed role', 'a replaced variant'], 'the search finds the faults of 1.0.0-rc.1')
})
