import { ClassicLevel } from 'classic-level'

export type MakeStore = <K, V>(location: string, options: object) => ClassicLevel<K, V>

/**
 * Gives the function that makes a node's database: on classic-level, or on the `RocksLevel` of the module at this URL.
 * That function is synchronous, so that a database can be wrapped before it opens.
 */
export async function loadStore (rocksdb: string | undefined, hasLocation = false): Promise<MakeStore> {
  if (rocksdb === undefined) return (location, options) => new ClassicLevel(location, options)
  const [{ RocksLevel }, { compatLevel }] = await Promise.all([import(rocksdb), import('../../../lib/add-ons/compat/index.ts')])
  return (location, options) => compatLevel(new RocksLevel(location, options), hasLocation ? { location } : {}) as any
}
