/** The secret of a cluster, for a command that connects to it as a node. */
import { readFile } from 'node:fs/promises'
import { readSecret } from '../../config/read-options.ts'
import { UsageError } from './command.ts'

/** The bytes of `--secret-file` as they are, as a program reads them; or else the variable. */
export async function secretOf (
  file: string | undefined, { QUORUM_LEVEL_SECRET: variable } = process.env
): Promise<Uint8Array | undefined> {
  try {
    const secret = file === undefined ? variable : await readFile(file)
    return secret === undefined ? undefined : readSecret(secret)
  } catch (error) {
    const source = file === undefined ? 'QUORUM_LEVEL_SECRET' : '--secret-file'
    throw new UsageError(`${source} is wrong: ${(error as Error).message}`)
  }
}

/** What to try when a node refuses the command. */
export function secretHint (file: string | undefined, secret: Uint8Array | undefined): string {
  if (secret === undefined) return 'Give the secret of the cluster with --secret-file FILE, or in QUORUM_LEVEL_SECRET'
  return file === undefined
    ? 'If the nodes read their secret from a file, use --secret-file FILE: $(cat FILE) drops the newline at its end'
    : 'All bytes of --secret-file count. If the nodes trim the file, use QUORUM_LEVEL_SECRET="$(cat FILE)" instead'
}
