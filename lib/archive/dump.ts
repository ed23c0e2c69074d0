import type { AnyLevel } from '../base/any-level.ts'
import { Batches } from './batches.ts'
import type { Pieces } from './entries.ts'
import { readEntries } from './entries.ts'

/** A replicator: it knows when a read sees everything that was written before. */
interface Replicated {
  readonly db: unknown
  consistentSnapshot (): Promise<{ close (): Promise<void> }>
}

export interface Range {
  gt?: string | Uint8Array
  gte?: string | Uint8Array
  lt?: string | Uint8Array
  lte?: string | Uint8Array
}

const bytes = { keyEncoding: 'view', valueEncoding: 'view' } as const
const RESERVED = Buffer.alloc(8, 0xff)
/** A place in the line for a lock. It would never go: the node that has it is not there where this is loaded. */
const LOCK = /^!locks!.*\/\d{16}-[\da-f-]{36}$/

/**
 * All entries of a range in one snapshot, a line of JSON for each: `{"key":"a","value":"1"}`. Bytes that are no text
 * are `{"base64":"…"}`. Locks are left out. `source`: a database, a sublevel, or a replicator, whose snapshot has every
 * write acknowledged before.
 */
export async function * dump (source: AnyLevel | Replicated, range: Range = {}): AsyncGenerator<string, void, void> {
  const isReplicated = typeof (source as Partial<Replicated>)?.consistentSnapshot === 'function'
  const db = (isReplicated ? (source as Replicated).db : source) as AnyLevel
  if (typeof db?.iterator !== 'function') {
    throw new TypeError("The first argument 'source' must be a database, or a replicator")
  }
  const bounds = Object.fromEntries(
    Object.entries(range).map(([bound, key]) => [bound, typeof key === 'string' ? Buffer.from(key) : key])
  )
  const snapshot = isReplicated ? await (source as Replicated).consistentSnapshot() : undefined
  try {
    for await (const [key, value] of db.iterator<Uint8Array, Uint8Array>({
      ...bounds, ...bytes, ...snapshot === undefined ? {} : { snapshot: snapshot as never }
    })) {
      // A database that is not wrapped may have records of a replicator.
      if (RESERVED.equals(key.subarray(0, 8))) return
      const text = toJson(key)
      if (typeof text === 'string' && LOCK.test(text)) continue
      yield `${JSON.stringify({ key: text, value: toJson(value) })}\n`
    }
  } finally {
    await snapshot?.close()
  }
}

/**
 * Writes the entries that `dump()` or another program gave: lines of JSON, or an array. Takes a file in pieces of any
 * length. Resolves with the number of entries. Rejects with a SyntaxError that names the line and the cause; earlier
 * entries may be written then.
 */
export async function load (db: AnyLevel, text: Pieces): Promise<number> {
  let count = 0
  const batches = new Batches(db)
  for await (const entry of readEntries(text)) {
    const [key, value] = [Buffer.from(entry.key), Buffer.from(entry.value)]
    const flushed = batches.add({ type: 'put', key, value, ...bytes }, key.length + value.length)
    if (flushed !== null) await flushed
    count++
  }
  await batches.flush()
  return count
}

type Json = string | { base64: string }

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

function toJson (bytes: Uint8Array): Json {
  try {
    return decoder.decode(bytes)
  } catch {
    return { base64: Buffer.from(bytes).toString('base64') }
  }
}
