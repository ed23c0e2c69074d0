/** Parses directory paths from settings and command lines. */
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const VIA_S3 = 'write s3://BUCKET/PREFIX, and set AWS_ENDPOINT_URL to'
const ADVICE: ReadonlyArray<readonly [RegExp, string]> = [
  [/^s3[an]?$/, 'a bucket is written s3://BUCKET/PREFIX, with two slashes, and holds only archives and exchanges'],
  [/^gc?s$/, `for Google Cloud Storage, ${VIA_S3} https://storage.googleapis.com, with an HMAC key`],
  [/^(https?|b2|r2|oss|cos|minio)$/, `for a service that is compatible with S3, ${VIA_S3} its address`]
]

/**
 * Trims `text`, and resolves `file://` URLs and `~`. Other URLs throw a TypeError that names only their scheme, since
 * the rest may hold a password.
 */
export function pathOf (text: string): string {
  const trimmed = text.trim()
  // A one-letter scheme is a Windows drive. One slash suffices, because `path.join()` collapses two.
  const scheme = /^([a-z][a-z0-9+.-]+):[/\\]/i.exec(trimmed)?.[1]?.toLowerCase()
  if (scheme === undefined && trimmed === text && text !== '' && !text.startsWith('~')) return text
  // A directory that has exactly this name may hold an archive already.
  if (existsSync(text)) return text
  if (trimmed === '') throw new TypeError('The path of the directory is empty: is a variable not set?')
  if (scheme === 'file') return filePathOf(trimmed)
  if (scheme !== undefined) {
    const advice = ADVICE.find(([schemes]) => schemes.test(scheme))?.[1] ?? 'mount it and give the path, or use s3://'
    throw new TypeError(`A URL with ${scheme}: is not a directory: ${advice}`)
  }
  if (/^~[^/\\]+[/\\]/.test(trimmed)) {
    throw new TypeError(`Only ~/ stands for a home directory: write out the path of '${trimmed}'`)
  }
  return withHome(trimmed)
}

/** Resolves a leading `~`, which a shell leaves in `--flag=~/path`, and systemd everywhere. */
export function withHome (path: string): string {
  return /^~($|[/\\])/.test(path) && !existsSync(path) ? join(homedir(), path.slice(1)) : path
}

function filePathOf (url: string): string {
  try {
    return fileURLToPath(url)
  } catch (cause) {
    throw new TypeError('A file URL has three slashes and an absolute path, like file:///mnt/backup', { cause })
  }
}
