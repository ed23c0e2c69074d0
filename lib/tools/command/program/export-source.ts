/** Reads the program's directories and files from a running node, for both kinds of `export`. */
import { isDeepStrictEqual } from 'node:util'
import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import type { Pin } from '../../../add-ons/monitor/program-records.ts'
import { parsePin, programKeys } from '../../../add-ons/monitor/program-records.ts'
import type { Catalog } from '../../../run/catalog.ts'
import { CATALOG, LOCK, parseCatalog, rangeOf } from '../../../run/catalog.ts'
import type { AdminClient } from '../admin/client.ts'
import type { DataSource } from '../admin/data.ts'
import { UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine } from '../printable.ts'
import type { DurableCopy } from './durable-copy.ts'

const SEPARATOR = '!'.charCodeAt(0)

export interface Exported {
  readonly directories: ReadonlyArray<{ name: string, path: string, entries: number }>
  readonly files: ReadonlyArray<{ name: string, path: string }>
}

/** Takes the entries of one directory, in the order of their keys. */
export type Sink = Pick<DurableCopy, 'put' | 'finish' | 'close'>

export interface Reading {
  /** The number of entries in each directory. */
  readonly counts: ReadonlyMap<string, number>
  /** The catalog and the pin, from the same moment as the entries. */
  readonly catalog: Catalog
  readonly pin: Pin | null
}

/** Whether any machine runs the program, or a script of `exec`. */
export async function isProgramActive (client: AdminClient): Promise<boolean> {
  let isHeld = false
  await client.call('locks', {}, ({ name }) => { isHeld ||= name === LOCK })
  return isHeld
}

export async function fetchCatalog (data: DataSource): Promise<Catalog> {
  const records: Array<[Buffer, Buffer]> = []
  for await (const entries of data.scan({ range: rangeOf(CATALOG) })) {
    for (const { key, value } of entries) records.push([bytesOf(key), bytesOf(value)])
  }
  const catalog = parseCatalog(records)
  if (catalog === null) throw new UsageError("This cluster was not made by 'adopt'. For its keys, use 'dump'")
  return catalog
}

export function presentIn ({ directories }: Catalog): string[] {
  return [...directories].flatMap(([name, state]) => state === 'present' ? name : [])
}

/** Gives each of these directories to a sink, all from one snapshot. Rejects if `expected` is not its catalog. */
export async function readCluster (
  data: DataSource, expected: Catalog, open: (name: string) => Promise<Sink>, output: Output,
  names = presentIn(expected)
): Promise<Reading> {
  const counts = new Map(names.map(name => [name, 0]))
  const records: Array<[Buffer, Buffer]> = []
  let sink: Sink | undefined
  let current = ''
  let total = 0
  try {
    for await (const entries of data.scan({ range: { gte: Buffer.from('!'), lt: Buffer.from('"') } })) {
      for (const entry of entries) {
        const [key, value] = [bytesOf(entry.key), bytesOf(entry.value)]
        const end = key.indexOf(SEPARATOR, 1)
        const name = key.toString('latin1', 1, end)
        if (name === CATALOG) records.push([key, value])
        if (!counts.has(name)) continue
        if (name !== current) {
          await sink?.finish()
          sink = await open(name)
          current = name
        }
        await sink?.put(key.subarray(end + 1), value)
        counts.set(name, counts.get(name) as number + 1)
        total++
      }
      output.count(() => `${total.toLocaleString('en')} entries, now of ${current}`)
    }
    await sink?.finish()
  } finally {
    await sink?.close()
  }
  const catalog = parseCatalog(records)
  if (catalog === null || !isDeepStrictEqual(catalog.directories, expected.directories)) {
    throw new Error('The program has created or destroyed a directory as the export began. Export again')
  }
  for (const [name, count] of counts) if (count === 0) await (await open(name)).finish()
  return { counts, catalog, pin: reportPin(records, output) }
}

/** Returns the pin among the catalog's records, and warns of the files that an export therefore lacks. */
export function reportPin (records: ReadonlyArray<readonly [Buffer, Buffer]>, output: Output): Pin | null {
  const record = records.find(([key]) => String(key) === programKeys.pin)
  const pin = record === undefined ? null : parsePin(String(record[1]))
  if (pin !== null) {
    const lacking = `The export lacks the changes to these files, which only ${pin.name} has: ${pin.paths.join(', ')}`
    output.note(printableInLine(lacking))
  }
  return pin
}
