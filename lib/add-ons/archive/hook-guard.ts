import type { AnyLevel } from '../../base/any-level.ts'

/** An operation as a prewrite hook gets it. A hook may replace an encoding by its name. */
export interface HookedOperation {
  key: unknown
  value?: unknown
  sublevel?: unknown
  keyEncoding: Encoding
  valueEncoding?: Encoding
}

type Encoding = string | { readonly commonName?: string } | undefined

/** These encodings store an object as `String(object)`. */
const RAW = new Set<unknown>(['view', 'buffer', 'utf8'])

class SpoiledBytes extends TypeError {
  constructor () {
    super('A prewrite hook has made an object of encoded bytes, which would be stored as "[object Object]". ' +
      'Add the hook after the restore or load, or let it skip values that are already encoded')
  }
}

/**
 * Runs `write`, which puts encoded keys and values into `db`. Rejects with LEVEL_HOOK_ERROR if a prewrite hook of `db`
 * or a parent turns those bytes into an object. `correct` runs before that check.
 */
export async function guardingBytes<Result> (
  db: AnyLevel, write: () => Promise<Result>, correct?: (operation: HookedOperation) => void
): Promise<Result> {
  const guard = (operation: HookedOperation): void => {
    correct?.(operation)
    const { key, keyEncoding, value, valueEncoding } = operation
    if (isSpoiled(key, keyEncoding) || isSpoiled(value, valueEncoding)) throw new SpoiledBytes()
  }
  const levels = levelsWithHooks(db)
  for (const { hooks } of levels) hooks.prewrite.add(guard)
  try {
    return await write()
  } catch (error) {
    // Copy the cause into abstract-level's generic message, because commands print only the message.
    if (error instanceof Error && error.cause instanceof SpoiledBytes) error.message = error.cause.message
    throw error
  } finally {
    for (const { hooks } of levels) hooks.prewrite.delete(guard)
  }
}

/** `load()` also takes databases from before abstract-level 2, which have no `hooks`. */
export function levelsWithHooks (db: AnyLevel): AnyLevel[] {
  const { parent, hooks } = db as { parent?: AnyLevel | null, hooks?: { prewrite?: { noop?: boolean } } }
  return [...hooks?.prewrite?.noop === false ? [db] : [], ...parent == null ? [] : levelsWithHooks(parent)]
}

function isSpoiled (data: unknown, encoding: Encoding): boolean {
  return typeof data === 'object' && !ArrayBuffer.isView(data) &&
    RAW.has(typeof encoding === 'string' ? encoding : encoding?.commonName) && String(data).includes('[object Object]')
}
