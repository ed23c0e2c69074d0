import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { RESERVED } from '../../../store/keys.ts'
import { RESTORING } from '../../../store/own-keys.ts'
import { RESTORE_MARKER, RestoreMarker } from '../../../store/restore-marker.ts'
import type { Database } from '../admin/shadow.ts'
import { withShadow } from '../admin/shadow.ts'
import { ADOPTION_MARKER } from '../database-directory.ts'

export function refuseUnfinishedAdoption (directory: string): void {
  if (!existsSync(join(directory, ADOPTION_MARKER))) return
  const message = `The adoption into ${directory} has not finished. Let it end, or repeat 'quorum-level adopt'`
  throw new ReplicatorError(codes.incomplete, message)
}

/** Rejects if the command `restore` has begun in `directory`, and nobody has finished it. Changes nothing. */
export async function refuseUnfinishedRestore (directory: string): Promise<void> {
  if (!RestoreMarker.in(directory).exists) return
  const refuse = (cause?: Error): never => {
    const doubt = cause && `. If it has finished, delete its file ${RESTORE_MARKER}. The check failed: ${cause.message}`
    throw new ReplicatorError(
      codes.incomplete,
      `The restore into ${directory} has not finished. Let it end, or repeat 'quorum-level restore' with the same ` +
        `options. To start over, move the directory away${doubt ?? ''}`
    )
  }
  if (!existsSync(join(directory, 'CURRENT')) || !await withShadow(directory, isFinished).catch(refuse)) refuse()
}

async function isFinished (db: Database): Promise<boolean> {
  return await db.get(RESTORING) === undefined && (await db.keys({ lt: RESERVED, limit: 1 }).all()).length > 0
}
