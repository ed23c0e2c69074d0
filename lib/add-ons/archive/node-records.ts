import type { AnyLevel } from '../../base/any-level.ts'
import { hasNodeRecords } from '../../store/reserved-space.ts'

const bytes = { keyEncoding: 'view', valueEncoding: 'view' } as const

/** Whether a node has its records behind `prefix`, in a database that is read without its replicator. */
export function hasNodeAt (db: AnyLevel, prefix: Uint8Array = new Uint8Array(0)): Promise<boolean> {
  return hasNodeRecords({
    getMany: keys => db.getMany<Uint8Array, Uint8Array>(keys.map(key => Buffer.concat([prefix, key])), bytes)
  })
}

/** Whether `db` holds a node's own records. Inside another node's data, even a copy of such records is the user's. */
export async function isOutermostNode (db: AnyLevel): Promise<boolean> {
  for (let above = parentOf(db); above != null; above = parentOf(above)) if (await hasNodeAt(above)) return false
  return await hasNodeAt(db)
}

function parentOf (db: AnyLevel): AnyLevel | null | undefined {
  return (db as { parent?: AnyLevel | null }).parent
}
