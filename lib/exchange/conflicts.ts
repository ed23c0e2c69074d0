import { assert } from '../base/errors.ts'
import type { Decoder } from '../database/decoder.ts'
import { Draft, findValue, needed } from './draft.ts'
import { after } from './model/records.ts'
import type { Version } from './model/row.ts'
import { compareVersions, distinct, isDeletion, isLive } from './model/row.ts'
import type { Scope } from './scope.ts'
import type { Site } from './site.ts'
import { listedFrom } from './upkeep.ts'

/** A key that was written at several sites, none of which had seen the others' writes. */
export interface Conflict<K, V> {
  key: K
  /** The oldest first. `value` is undefined for a deletion; `time` is 0 for data from before the exchange. */
  versions: Array<{ value: V | undefined, site: string, time: number }>
}

const PAGE_KEYS = 100
const PAGE_BYTES = 2 ** 22

/** In key order, a page at a time: it holds no snapshot while its caller works. */
export async function * conflictsOf<K, V> (
  site: Site, scope: Scope, decoder: Decoder<K, V>
): AsyncGenerator<Conflict<K, V>, void, void> {
  const head = await site.settle()
  for (let from: Uint8Array | null = head.lists.conflicts.count === 0 ? null : scope.range[0]; from !== null;) {
    const start: Uint8Array = from
    const page = await site.steps.read(async snapshot => {
      const draft = new Draft(snapshot, scope, { ...head }, () => assert(false, 'a read makes no version') as never)
      let bytes = 0
      const slots = (await draft.load(await listedFrom(draft, 'conflicts', start, PAGE_KEYS))).filter(({ row }, i) => {
        for (const version of row.versions) bytes += version.bytes
        return i === 0 || bytes <= PAGE_BYTES
      })
      await draft.loadValues(slots)
      return { slots, now: draft.author.now }
    })
    if (page === null) continue
    for (const slot of page.slots) {
      const of = (version: Version): Uint8Array => needed(findValue(slot, version))
      const { versions: all } = slot.row
      const live = all.filter(each => isLive(each) && (each.kind !== 'put' || each.at === 0 || each.at > page.now))
      const deletion = all.filter(isDeletion).sort(compareVersions).slice(-1)
      const versions = [...distinct(live, { of }), ...deletion].sort(compareVersions).map(version =>
        ({ value: isLive(version) ? decoder.value(of(version)) : undefined, site: version.site, time: version.time }))
      if (versions.length > 1) yield { key: decoder.key(slot.key), versions }
    }
    const last = page.slots.at(-1)
    from = last === undefined ? null : after(last.key)
  }
}
