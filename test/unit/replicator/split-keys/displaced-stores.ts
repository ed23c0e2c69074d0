/** Generates stores with several displaced keys among live, overwritten and deleted ones. */
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Replicator } from '../../../../index.ts'
import { CheckedMarker } from '../../../../lib/store/leveldb/checked-marker.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { eventually } from '../../../support/toolkit.ts'
import type { Level, Writer } from './support.ts'
import { displace, smallTables, split, valueOf } from './support.ts'

const PREFIXES = ['0', '1', '2', '3', '4', '5']

/** Leaves a closed store whose MANIFEST has no trace of its splits. Resolves with all keys that it has had. */
export async function writeDisplacedStore (location: string, seed: number): Promise<string[]> {
  const random = new Random(seed)
  const db: Level = new ClassicLevel(location, smallTables)
  await db.open()
  db.snapshot()
  const keys = new Set<string>()
  const filler = (): Parameters<Writer['batch']>[0][number] => {
    const key = `${random.chance(0.3) ? 'f' : 't'}${random.below(100)}`
    return random.chance(0.3) ? { type: 'del', key } : { type: 'put', key, value: valueOf(`v${random.below(3)}`, 3000) }
  }
  for (const prefix of PREFIXES) {
    const writer: Writer = {
      async batch (given) {
        const spansAll = given.length === 2 && given[0]?.key === 'a'
        const operations = [...given, ...Array.from({ length: spansAll ? random.below(200) : 0 }, filler)]
          .map(operation => ({ ...operation, key: prefix + operation.key }))
        for (const { key } of operations) keys.add(key)
        await db.batch(operations)
      },
      compactRange: (start, end) => db.compactRange(prefix + start, prefix + end)
    }
    await split(writer, random.chance(0.4) ? 'put' : 'del')
    await displace(writer)
  }
  const emptied = PREFIXES.filter(() => random.chance(0.7))
  await db.batch([...keys].filter(key => emptied.includes(key[0]!) && key[1] !== 'm').map(key => ({ type: 'del', key })))
  await db.close()
  await db.open()
  await db.close()
  return [...keys]
}

/** Reads a closed store without a replicator: its entries, and the keys for which `get()` differs from them. */
export async function inspect (location: string, keys: string[]): Promise<{ entries: string[][], misread: string[] }> {
  const db: Level = new ClassicLevel(location, smallTables)
  const [entries, values] = [new Map(await db.iterator({ lt: 'z' }).all()), await db.getMany(keys)]
  await db.close()
  return { entries: [...entries], misread: keys.filter((key, i) => values[i] !== entries.get(key)) }
}

/** Runs a node until its first check has ended. Resolves with the number of keys that it reports as healed. */
export async function heal (location: string, wrap: typeof Replicator): Promise<number> {
  const db: Level = new ClassicLevel(location, smallTables)
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, warn: (text: string) => warnings.push(text), error: console.error }
  await wrap(db, { logger, scrubIntervalMs: Infinity }).ready()
  const marker = new CheckedMarker(join(location, 'quorum-level'))
  await eventually(() => marker.read()?.before === null).finally(() => db.close())
  return Number(/a wrong value for (\d+) of its keys/.exec(warnings.join())?.[1] ?? 0)
}
