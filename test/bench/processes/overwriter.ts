/** Overwrites ten keys of a RocksDB, bare or as a single node, and reports its memory. */
import { randomBytes } from 'node:crypto'
import { bareRocksLevel, openRocksLevel } from './level.ts'
import { serve } from './serve.ts'

export interface OverwriterConfig {
  kind: 'bare' | 'node' | 'node with location'
  location: string
  /** The folder in which RocksDB is installed. */
  rocksdb: string
}

export interface OverwriterMethods {
  /** Resolves with the resident bytes afterwards. It forces no garbage collection, since a program would not. */
  overwrite (count: number, valueBytes: number): Promise<number>
}

const { kind, location, rocksdb } = JSON.parse(process.argv[2] as string) as OverwriterConfig
const db = kind === 'bare' ? bareRocksLevel(location, rocksdb) : await openRocksLevel(location, rocksdb, kind !== 'node')
if (kind !== 'bare') await (await import('../../../index.ts')).Replicator(db).ready()

const methods: OverwriterMethods = {
  async overwrite (count, valueBytes) {
    for (let i = 0; i < count; i++) {
      await db.put(`key${i % 10}`, randomBytes(valueBytes / 2).toString('hex'))
      // RocksDB writes without a turn of the event loop, which its finalizers need.
      await new Promise(resolve => setImmediate(resolve))
    }
    return process.memoryUsage.rss()
  }
}

serve({ ...methods })
