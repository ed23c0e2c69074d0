// Compiled, never run: a program that takes any database takes a simulated one.
import type { AbstractLevel } from 'abstract-level'
import { Shop } from '../../examples/service/shop.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'

declare function read (db: AbstractLevel<any, string, string>): Promise<string | undefined>
declare function write (db: AbstractLevel<string | Buffer | Uint8Array, string, string>): Promise<void>

const { db, replicator } = new SimCluster({ seed: 1 }).machine('a')
export const shop = new Shop(replicator)
export const value = read(db)
export const written = write(db)
db.hooks.prewrite.add((operation, batch) => { batch.add({ type: 'put', key: 'last', value: operation.key }) })
