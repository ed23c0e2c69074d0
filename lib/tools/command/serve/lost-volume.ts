/** A lone node that has lost its directory must not found an empty database beside its own backup. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Catalog } from '../../../add-ons/archive/catalog.ts'
import type { Folder } from '../../../add-ons/archive/index.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { abortable } from '../../../base/wait.ts'
import type { NodeLog } from './logger.ts'

const RETRY_MS = 2000

/**
 * Rejects if `directory` has no database, while `folder` has a backup. Waits while the folder cannot be listed, until
 * `stop` aborts. Changes nothing.
 */
export async function refuseLostVolume (
  directory: string, folder: Folder, logger: NodeLog, stop: AbortSignal
): Promise<void> {
  while (!stop.aborted && !existsSync(join(directory, 'CURRENT'))) {
    let names: string[]
    try {
      names = await abortable(folder.list(), stop)
    } catch (error) {
      if (stop.aborted) return
      logger.failure(error as Error, 'The first start waits until it can check that the archive has no backup')
      logger.tick()
      await Promise.allSettled([delay(RETRY_MS, null, { signal: stop })])
      continue
    }
    const { files } = await Catalog.of(names)
    // An unfinished first snapshot is no backup.
    if (files.every(({ kind, isLast }) => kind === 'state' && !isLast)) return
    throw new ReplicatorError(
      codes.hasData,
      `${directory} has no database, but ${folder.toString()} has a backup. If a volume is missing, mount it. ` +
        `Otherwise run 'quorum-level restore ${folder.toString()} ${directory}', and start with a new folder as ` +
        '--archive. To begin with an empty database, give only the new folder'
    )
  }
}
