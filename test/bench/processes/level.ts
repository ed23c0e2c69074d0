import { createRequire } from 'node:module'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Entry } from './entries.ts'
import type { Writer } from './load.ts'

export type Level = ClassicLevel<string, string>

export async function openLevel (location: string): Promise<Level> {
  const db = new ClassicLevel<string, string>(location)
  await db.open()
  return db
}

/** RocksDB from the folder in which it is installed. It lacks `getSync()` and the methods of LevelDB, such as `compactRange()`. */
export function bareRocksLevel (location: string, installed: string): Level {
  const { RocksLevel } = createRequire(join(installed, 'package.json'))('@nxtedition/rocksdb')
  return new RocksLevel(location)
}

/** The same through `compatLevel()`. */
export async function openRocksLevel (location: string, installed: string, hasLocation = false): Promise<Level> {
  const { compatLevel } = await import('../../../lib/add-ons/compat/index.ts')
  const db = compatLevel(bareRocksLevel(location, installed), hasLocation ? { location } : {})
  await db.open()
  return db as Level
}

/** A database as it comes, or as it is after wrapping. Whoever wraps it decides about `sync`. */
export function levelWriter (db: Level, sync = false): Writer {
  // abstract-level copies any options into each operation.
  const options = (sync ? { sync } : undefined) as { sync?: boolean }
  return {
    put: (key, value) => db.put(key, value, options),
    batch: (entries) => db.batch(entries.map(putOf), options),
    get: (key) => db.get(key)
  }
}

export function putOf ({ key, value }: Entry): { type: 'put', key: string, value: string } {
  return { type: 'put', key, value }
}
