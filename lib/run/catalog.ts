/**
 * The records that say which directories a cluster has. Each directory's entries are in the sublevel of its name. See
 * `spec/run.md`.
 */
import { programKeys } from '../add-ons/monitor/program-records.ts'

export { PROGRAM_LOCK as LOCK } from '../add-ons/monitor/program-records.ts'
export const CATALOG = 'quorum-level.run'
/** This file is in the directory of the node that `adopt` has made, and holds that node's name. */
export const FOUNDER_FILE = 'quorum-level-founder'
export const BYTES = { keyEncoding: 'buffer', valueEncoding: 'buffer' } as const

/** A `folder` holds directories that appear at run time. */
export type Kind = 'directory' | 'folder'
/** A directory is `destroyed` from the call of `destroy()` until its entries are deleted. */
export type State = 'present' | 'destroyed'

export interface Catalog {
  /** Identifies the adoption. Unlike the cluster's id, it survives a restore. */
  readonly id: string
  readonly declared: ReadonlyMap<string, Kind>
  readonly directories: Map<string, State>
  /** The contents of each `--file`; null while it does not exist. */
  readonly files: ReadonlyMap<string, Buffer | null>
}

export const catalogKeys = {
  id: `!${CATALOG}!id`,
  declared: (name: string): string => `!${CATALOG}!declared/${name}`,
  file: (name: string): string => `!${CATALOG}!file/${name}`,
  directory: (name: string): string => `!${CATALOG}!directory/${name}`
}

export function rangeOf (name: string): { gte: Buffer, lt: Buffer } {
  return { gte: Buffer.from(`!${name}!`), lt: Buffer.from(`!${name}"`) }
}

/** Takes the entries in the range of `CATALOG`. Null if nothing was adopted. */
export function parseCatalog (entries: Iterable<readonly [key: Uint8Array, value: Uint8Array]>): Catalog | null {
  const [declared, directories] = [new Map<string, Kind>(), new Map<string, State>()]
  const files = new Map<string, Buffer | null>()
  let id: string | undefined
  for (const entry of entries) {
    const [key = '', value = ''] = entry.map(bytes => Buffer.from(bytes).toString())
    const [, type, name = ''] = /^![^!]+!(declared|directory|file)\/([#-~]+)$/.exec(key) ?? []
    if (key === catalogKeys.id) id = value
    else if (key === programKeys.pin || key === programKeys.stop) continue
    else if (type === 'file') files.set(name, Buffer.from(entry[1]))
    else if (type === 'declared' && value === 'file') files.set(name, files.get(name) ?? null)
    else if (type === 'declared' && (value === 'directory' || value === 'folder')) declared.set(name, value)
    else if (type === 'directory' && (value === 'present' || value === 'destroyed')) directories.set(name, value)
    else throw new Error(`The record ${key} is invalid, or from a later version of quorum-level`)
  }
  return id === undefined ? null : { id, declared, directories, files }
}

interface Iterating {
  iterator (options: object): { all (): Promise<unknown> }
}

export async function readCatalog (db: Iterating): Promise<Catalog | null> {
  return parseCatalog(await db.iterator({ ...rangeOf(CATALOG), ...BYTES }).all() as Array<[Buffer, Buffer]>)
}

/** The name of a directory in a folder. Characters that a sublevel's name cannot have are percent-encoded. */
export function nameIn (folder: string, relativePath: string): string {
  const encode = (text: string): string => Buffer.from(text).toString('hex').toUpperCase().replace(/../g, '%$&')
  return relativePath === '' ? folder : `${folder}/${relativePath.replace(/[^#$&-~]+/g, encode)}`
}

/** The reverse of `nameIn()`: the declared name, and then the components of the relative path. */
export function componentsOf (name: string): [declared: string, ...path: string[]] {
  const components = name.split('/').map(decodeURIComponent)
  if (components.some(component => /^\.{0,2}$|\//.test(component))) throw new Error(`'${name}' is no directory's name`)
  return components as [string, ...string[]]
}
