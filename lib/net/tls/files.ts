/** Replaces the options `certFile`, `keyFile` and `caFile` by the contents of their files. */
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { quoted } from '../../base/quoted.ts'
import type { TlsOptions } from '../../config/tls-options.ts'
import { decodeFile } from '../../files/text.ts'

const names = ['cert', 'key', 'ca'] as const
type Name = typeof names[number]

export function hasFiles (options: TlsOptions): boolean {
  return filesOf(options).length > 0
}

export function withFilesSync (options: TlsOptions): TlsOptions {
  const read = { ...options }
  for (const [name, path] of filesOf(options)) {
    try {
      read[name] = decodeFile(readFileSync(path))
    } catch (error) {
      throw unreadable(name, path, error)
    }
  }
  return read
}

export async function withFiles (options: TlsOptions): Promise<TlsOptions> {
  const read = { ...options }
  for (const [name, path] of filesOf(options)) {
    read[name] = decodeFile(await readFile(path).catch((error: unknown) => { throw unreadable(name, path, error) }))
  }
  return read
}

function filesOf (options: TlsOptions): Array<[Name, string]> {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw new TypeError("The option 'tls' must be true, an object like { cert, key, ca }, or a function that gives one")
  }
  return names.flatMap((name): Array<[Name, string]> => {
    const path = options[`${name}File`]
    if (path === undefined) return []
    if (typeof path !== 'string' || path === '' || path.includes('-----')) {
      throw new TypeError(`The option 'tls.${name}File' must be a path. The content belongs into 'tls.${name}'`)
    }
    if (options[name] !== undefined) throw new TypeError(`The option 'tls' takes '${name}' or '${name}File', not both`)
    return [[name, path]]
  })
}

function unreadable (name: Name, path: string, error: unknown): TypeError {
  // The supposed path may really be a key or a secret.
  const shown = name === 'key' && !/\.\w{2,4}$/.test(path) ? '' : `: ${quoted(path)}`
  const { code } = error as NodeJS.ErrnoException
  return new TypeError(`The file of the option 'tls.${name}File' cannot be read (${code})${shown}`)
}
