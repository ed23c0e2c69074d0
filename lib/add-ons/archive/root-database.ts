import type { AnyLevel } from '../../base/any-level.ts'
import { kernelOf } from '../../replicator/kernel/kernel.ts'
import { HANDLE } from '../handle/handle.ts'

/** Whether writes to this database take `ttlMs`: it is replicated or a client, or a sublevel of one. */
export function keepsTtls (db: AnyLevel): boolean {
  const { root } = rootOf(db)
  return HANDLE in root || kernelOf({ db: root }) !== null
}

export function isClient (db: AnyLevel): boolean {
  return HANDLE in db
}

/** The nearest replicated database or client above `db`, else its topmost parent; and the prefix of `db` in that. */
export function rootOf (db: AnyLevel): { root: AnyLevel, prefix: Uint8Array } {
  let [root, prefix]: [AnyLevel, Uint8Array] = [db, new Uint8Array(0)]
  for (;;) {
    const { parent } = root as { parent?: AnyLevel | null }
    if (parent == null || HANDLE in root || kernelOf({ db: root }) !== null) return { root, prefix }
    prefix = root.prefixKey(prefix, 'view', true)
    root = parent
  }
}
