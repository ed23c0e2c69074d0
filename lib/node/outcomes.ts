import type { Core } from '../core/core.ts'

/** What became of a write, as `outcome()` tells it. */
export type WriteOutcome = 'committed' | 'aborted' | 'pending' | 'forgotten'

/** What the log says of a write, as far as it is applied here. Null: nothing, and its origin is gone. */
export function outcomeIn (core: Core, origin: number, number: number): WriteOutcome | null {
  const logged = core.table.fate(origin, number)
  const { node = '', start = 0 } = core.table.get(origin) ?? {}
  const isOriginUp = node === core.self ? start === core.start : core.isUp(node, start)
  return logged === 'pending' && !isOriginUp ? null : logged
}

/** An id as errors of writes have it; null if it is none. */
export function parseWriteId (id: unknown): { origin: number, number: number } | null {
  const match = typeof id === 'string' ? /^(\d{1,16}):(\d{1,16})$/.exec(id) : null
  const [origin, number] = [Number(match?.[1]), Number(match?.[2])]
  return Number.isSafeInteger(origin) && Number.isSafeInteger(number) ? { origin, number } : null
}
