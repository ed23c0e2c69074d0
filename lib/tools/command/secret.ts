/** How all commands read secrets and tokens from files and variables. No message quotes a secret. */
import { isUtf8 } from 'node:buffer'
import { readFile } from 'node:fs/promises'
import { withHome } from '../../add-ons/folders/location.ts'
import { decodeFile } from '../../files/text.ts'
import { readSecret } from '../../replicator/read-options.ts'
import { UsageError } from './command.ts'

/** Decodes text; null for bytes that are malformed as text, such as a random secret. */
export function decode (bytes: Buffer): string | null {
  const text = decodeFile(bytes)
  return isUtf8(bytes) || !text.includes('\uFFFD') ? text : null
}

/** Decodes and trims text, and converts CRLF; null for binary data. */
export function textOf (bytes: Buffer): string | null {
  return decode(bytes)?.replaceAll('\r\n', '\n').trim() ?? null
}

/** Binary secrets are not trimmed. */
export function trimmed (bytes: Buffer): Buffer {
  return Buffer.from(textOf(bytes) ?? bytes)
}

export function unique (secrets: readonly Buffer[]): Buffer[] {
  return secrets.filter((secret, i) => secrets.findIndex(other => other.equals(secret)) === i)
}

export function isLongEnough (secret: Buffer): boolean {
  try {
    readSecret(secret)
    return true
  } catch {
    return false
  }
}

/**
 * Configuration syntax that may be in a secret by mistake, but is never removed. The `=` of base64 padding does not
 * count as an assignment.
 */
const CONFIG_SYNTAX: ReadonlyArray<readonly [name: string, pattern: RegExp]> = [
  ['a comment', /\s#|^#.*\s|(^|\s)(;|\/\/) |^[\da-f]{32,}#/i],
  ['a leading NAME=', /^(export |set |\$env:)?[a-z_][\w.-]{2,} *= *[^=\s]/i],
  ['quotes', /^["'`“”„‘’].*["'`“”‘’][,;]?$/s]
]

/** A warning if a trimmed secret seems to include more than was meant. Null stands for a binary secret. */
export function secretWarning (secret: string | null, source: string): string | undefined {
  const [name] = CONFIG_SYNTAX.find(([, pattern]) => pattern.test(secret ?? '')) ?? []
  return name && `The secret in ${source} seems to include ${name}. Nothing is removed from it, ` +
    'so the other side must give the same text'
}

/**
 * The forms of the cluster's secret that a command tries when it connects as a node: as it was saved, which is how a
 * program reads a file, and trimmed, which is how `serve` does. Empty if none is given.
 */
export async function secretFormsOf (
  file: string | undefined, { QUORUM_LEVEL_SECRET: variable } = process.env
): Promise<Buffer[]> {
  try {
    const saved = file === undefined ? variable : await readFile(withHome(file))
    if (saved === undefined) return []
    const exact = Buffer.from(readSecret(saved))
    return unique([exact, trimmed(exact)]).filter(isLongEnough)
  } catch (error) {
    const source = file === undefined ? 'QUORUM_LEVEL_SECRET' : '--secret-file'
    // Do not print the path, which may be the secret itself.
    const { syscall, code, message } = error as NodeJS.ErrnoException
    throw new UsageError(`${source} is wrong: ${syscall === undefined ? message : `${code}. It takes a file's path`}`)
  }
}

/** Returns the advice for a refused secret. */
export function secretHint (file: string | undefined, secret: Uint8Array | undefined): string {
  if (secret === undefined) return 'Give the secret of the cluster with --secret-file FILE, or in QUORUM_LEVEL_SECRET'
  return file === undefined
    ? 'If the nodes read their secret from a file, use --secret-file FILE: $(cat FILE) drops the newline at its end'
    : '--secret-file was tried with and without the whitespace around the secret. Give it a copy of the nodes\' file'
}
