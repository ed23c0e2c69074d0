import { successorOf } from '../../base/bytes.ts'
import type { Decoder } from '../../database/decoder.ts'
import type { Slot } from './draft.ts'
import { StepDraft, findValue, required } from './draft.ts'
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

/** Yields the conflicts in key order. Reads them in pages, so no snapshot stays open while the caller works. */
export async function * conflictsOf<K, V> (
  site: Site, scope: Scope, decoder: Decoder<K, V>
): AsyncGenerator<Conflict<K, V>, void, void> {
  const head = await site.settle()
  for (let from: Uint8Array | null = head.lists.conflicts.count === 0 ? null : scope.range[0]; from !== null;) {
    const start: Uint8Array = from
    const page = await site.steps.read(async snapshot => {
      const draft = new StepDraft(snapshot, scope, { ...head }, { writer: '', counter: 0 })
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
      const versions = conflictingVersions(slot, page.now).map(version => ({
        value: isLive(version) ? decoder.value(required(findValue(slot, version))) : undefined,
        site: version.site,
        time: version.time
      }))
      if (versions.length > 1) yield { key: decoder.key(slot.key), versions }
    }
    const last = page.slots.at(-1)
    from = last === undefined ? null : successorOf(last.key)
  }
}

/** Writes the key if its conflict still has the `listed` versions. Returns whether it wrote. */
export async function resolveConflict (
  draft: StepDraft, key: Uint8Array, listed: Conflict<unknown, unknown>['versions'], value: Uint8Array | null
): Promise<boolean> {
  const slot = await draft.loadOne(key)
  await draft.loadValues([slot])
  const rivals = conflictingVersions(slot, draft.author.now)
  const isSame = rivals.length === listed.length &&
    rivals.every(({ site, time }, i) => site === listed[i]?.site && time === listed[i].time)
  if (isSame) draft.write(slot, value)
  return isSame
}

/** The latest version of each value, and the latest deletion, the oldest first. The values must be loaded. */
function conflictingVersions (slot: Slot, now: number): Version[] {
  const { versions } = slot.row
  const live = versions.filter(each => isLive(each) && (each.kind !== 'put' || each.at === 0 || each.at > now))
  const deletion = versions.filter(isDeletion).sort(compareVersions).slice(-1)
  return [...distinct(live, { of: version => required(findValue(slot, version)) }), ...deletion].sort(compareVersions)
}
