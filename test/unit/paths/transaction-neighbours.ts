/**
 * Lets the other transactions of a chain, or the other jobs of a batch, write the program's keys. One spoils them and
 * commits, and the next restores them. So a function sees the data of the reference only if it follows its neighbour,
 * and its own writes must win over those of the neighbour.
 */
import { KEYS } from './transaction-programs.ts'
import type { Site } from './transaction-site.ts'

const FLAG = 'spoiled'

const ALL_KEYS = KEYS.flatMap(key => [key, `!data!${key}`])

export interface Neighbours {
  /** Each of these gets two writes before those of the function. */
  readonly keys: readonly string[]
  spoil (tx: any): Promise<void>
  /** Resolves with false if another transaction has done it. */
  restore (tx: any): Promise<boolean>
}

export async function neighboursOf (site: Site, takes = (_index: number, _value?: string) => true): Promise<Neighbours> {
  const all = await site.within<Array<[string, string | undefined, number | null]>>('a read', site.node.owner.transaction((tx: any) =>
    Promise.all(ALL_KEYS.map(key => Promise.all([key, tx.get(key), tx.timeLeft(key)])))))
  const saved = all.filter(([, value], i) => takes(i, value))
  const spoiling = saved.map(([key, value], i) => value !== undefined && i % 3 === 0
    ? { type: 'del', key }
    : { type: 'put', key, value: 'spoiled' })
  const restoring = saved.map(([key, value, leftMs]) => value === undefined
    ? { type: 'del', key }
    : { type: 'put', key, value, ttlMs: leftMs === null ? undefined : Math.ceil(leftMs) })
  return {
    keys: saved.map(([key]) => key),
    spoil: tx => tx.batch([...spoiling, { type: 'put', key: FLAG, value: '' }]),
    async restore (tx) {
      if (await tx.get(FLAG) === undefined) return false
      await tx.batch([...restoring, { type: 'del', key: FLAG }])
      return true
    }
  }
}
