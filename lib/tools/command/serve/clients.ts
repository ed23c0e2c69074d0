/** The clients of `quorum-level serve`. */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { ClientAccess } from '../../../add-ons/serve/index.ts'
import { ALIASES } from '../../../add-ons/serve/server.ts'
import { syncDirectory, writeSynced } from '../../../store/system-files.ts'
import type { Access } from './access-list.ts'

/** In the directory of a node that was given no secret for clients. `checkDatabaseDirectory()` accepts this name. */
export const SECRET_FILE = 'quorum-level-client-secret'

/** The option `clients`. */
export function clientsOf (entries: readonly Access[]): ClientAccess[] {
  return entries.map(({ secret, aliases, readOnly, sublevel }) => ({ secret, readOnly, sublevel, [ALIASES]: aliases }))
}

/** Makes a secret for its owner alone, unless there is one. The open database must hold the directory's lock. */
export async function createSecretFile (path: string): Promise<void> {
  if (existsSync(path)) return
  const temporary = `${path}.tmp`
  await writeFile(temporary, '', { mode: 0o600 })
  await writeSynced(temporary, [randomBytes(32).toString('hex')])
  await syncDirectory(dirname(path), () => rename(temporary, path))
}
