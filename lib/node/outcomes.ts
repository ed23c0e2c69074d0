import type { Core } from '../core/core.ts'

/** The result of `outcome()` for a write. */
export type WriteOutcome = 'committed' | 'aborted' | 'pending' | 'forgotten'

/**
 * Looks up a write in the applied log. Returns null if it is undecided and its submitter has disconnected or restarted.
 */
export function outcomeIn (core: Core, origin: number, number: number): WriteOutcome | null {
  const logged = core.table.fate(origin, number)
  const { node = '', start = 0 } = core.table.get(origin) ?? {}
  const isOriginUp = node === core.self ? start === core.start : core.isUp(node, start)
  return logged === 'pending' && !isOriginUp ? null : logged
}

/** Parses the `transaction` id of a write's error; null if it is malformed. */
export function parseWriteId (id: unknown): { origin: number, number: number } | null {
  const match = typeof id === 'string' ? /^(\d{1,16}):(\d{1,16})$/.exec(id) : null
  const [origin, number] = [Number(match?.[1]), Number(match?.[2])]
  return Number.isSafeInteger(origin) && Number.isSafeInteger(number) ? { origin, number } : null
}
