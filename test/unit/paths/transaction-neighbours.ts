/**
 * Lets the other transactions of a chain write the program's keys. One spoils them and commits, and the next
 * restores them. So a function sees the data of the reference only through the pending writes of its neighbour, and
 * its own writes must win over those.
 */
import { KEYS } from './transaction-programs.ts'
import type { Site } from './transaction-site.ts'

const FLAG = 'spoiled'

/** Each of these gets two writes before those of the function. */
export const NEIGHBOUR_KEYS = KEYS.flatMap(key => [key, `!data!${key}`])

export interface Neighbours {
  spoil (tx: any): Promise<void>
  /** Resolves with false if another transaction has done it. */
  restore (tx: any): Promise<boolean>
}

export async function neighboursOf (site: Site): Promise<Neighbours> {
  const saved = await site.within<Array<[string | undefined, number | null]>>('a read', site.node.owner.transaction((tx: any) =>
    Promise.all(NEIGHBOUR_KEYS.map(key => Promise.all([tx.get(key), tx.timeLeft(key)])))))
  const spoiling = saved.map(([value], i) => value !== undefined && i % 3 === 0
    ? { type: 'del', key: NEIGHBOUR_KEYS[i] }
    : { type: 'put', key: NEIGHBOUR_KEYS[i], value: 'spoiled' })
  const restoring = saved.map(([value, leftMs], i) => value === undefined
    ? { type: 'del', key: NEIGHBOUR_KEYS[i] }
    : { type: 'put', key: NEIGHBOUR_KEYS[i], value, ttlMs: leftMs === null ? undefined : Math.ceil(leftMs) })
  return {
    spoil: tx => tx.batch([...spoiling, { type: 'put', key: FLAG, value: '' }]),
    async restore (tx) {
      if (await tx.get(FLAG) === undefined) return false
      await tx.batch([...restoring, { type: 'del', key: FLAG }])
      return true
    }
  }
}
