/** Reads the `--archive` of `quorum-level run`. It is required, since the program's old backups copy placeholders. */
import { quoted } from '../../../base/quoted.ts'
import { isOff, UsageError } from '../command.ts'

const MISSING = "A copy of the program's directories has no data any more, so any backup that copies them is empty. " +
  'Add --archive FOLDER, with the same shared disk or s3://BUCKET/PREFIX on every machine, or --archive off if the ' +
  'data needs no backup'

/** Other ways to say yes or no. YAML 1.1 turns an unquoted `off` into `false`. */
const ANSWER = /^(on|yes|true|1|no|none|null|false|0|disabled?)$/i

/** Returns the archive's folder, or undefined for none. An empty text, as of an unset variable, is no choice. */
export function readArchive (flag: string | undefined, isRequired: boolean, env = process.env): string | undefined {
  const text = flag ?? env.QUORUM_LEVEL_ARCHIVE?.trim() ?? ''
  if (text.trim() === '' && (isRequired || flag !== undefined)) throw new UsageError(MISSING)
  if (ANSWER.test(text.trim())) {
    throw new UsageError(`--archive or QUORUM_LEVEL_ARCHIVE takes a folder or off, not ${quoted(text)}. For a folder ` +
      `with that name, write ./${text.trim()}`)
  }
  return text === '' || isOff(text) ? undefined : text
}
