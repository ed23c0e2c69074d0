/** Writes the entries of a file, `{"key": "...", "value": ...}` each, to a database. */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { AnyLevel } from '../../lib/base/any-level.ts'
import { readEntries, type FileEntry } from '../../lib/add-ons/archive/entries.ts'
import type { Failure, LoadProgress, LoadResult } from './messages.ts'

/** Enough for the replicator to gather writes into groups. */
const writesAtOnce = 256
const reportBytes = 64 * 1024

export async function load (
  db: AnyLevel,
  file: string,
  toFailure: (err: unknown) => Failure,
  onProgress: (progress: LoadProgress) => void
): Promise<LoadResult> {
  const totalBytes = (await stat(file)).size
  const read = (phase: LoadProgress['phase']) => withProgress(readEntries(createReadStream(file)), (bytes) => {
    onProgress({ phase, bytes, totalBytes })
  })

  // All of it first: a malformed line is found before anything is written.
  try {
    for await (const entry of read('checking')) entry satisfies FileEntry
  } catch (err) {
    (err as Error).message += '; nothing was written'
    throw err
  }

  const started = performance.now()
  const result: LoadResult = { written: 0, seconds: 0, failure: null, failed: 0 }
  const keysInFlight = new Set<string>()
  let wake = () => {}

  const settled = () => new Promise<void>((resolve) => { wake = resolve })

  const write = async ({ line, key, value }: FileEntry) => {
    keysInFlight.add(String(key))
    try {
      await db.put(key, value)
      result.written++
    } catch (err) {
      result.failed++
      if (result.failure === null || line < result.failure.line) {
        result.failure = { line, error: toFailure(err) }
      }
    }
    keysInFlight.delete(String(key))
    wake()
  }

  for await (const entry of read('writing')) {
    // Two writes of one key stay in the order of the file.
    while (keysInFlight.size >= writesAtOnce || keysInFlight.has(String(entry.key))) await settled()
    if (result.failure !== null) break
    write(entry)
  }
  while (keysInFlight.size > 0) await settled()

  result.seconds = (performance.now() - started) / 1000
  return result
}

async function * withProgress (entries: AsyncIterable<FileEntry>, report: (bytes: number) => void): AsyncGenerator<FileEntry> {
  let reported = 0
  for await (const entry of entries) {
    yield entry
    if (entry.bytes - reported < reportBytes) continue
    reported = entry.bytes
    report(reported)
  }
}
