import { join } from 'node:path'
import type { Entry, SkipReason } from '../core/model/entry.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { fileLog } from '../store/open-log.ts'
import { nodeFiles } from '../store/system-files.ts'
import { WireError } from '../wire/bytes.ts'
import { decodeGroup, FormatError } from '../wire/group.ts'
import { operationsOf } from '../wire/operations.ts'

/** One position of the log. */
export interface LogEntry {
  position: number
  /** Of the view in which it was written. */
  epoch: number
  /** By the clocks of the live members, in milliseconds; null in a cluster of level 1. */
  time: number | null
  /**
   * `'write'`: a write of a caller, or the end of expired keys. `'skip'`: a write that was not carried out. `'open'`: a
   * node begins to write, after a start; `'end'`: what that start owned is gone. `'seeded'`: a founder's data are
   * complete. `'line'`: a new epoch begins.
   */
  kind: Exclude<Entry['kind'], 'register'> | 'open'
  /** The id of the node that called it. Null: no node, or its start is not in the log any more. */
  node: string | null
  /** The position at which the start of that node begins; 0: no node's. */
  origin: number
  /** Why a write was not carried out. */
  reason?: SkipReason
  /** What was written. */
  operations?: Array<{ type: 'put' | 'del', key: Uint8Array, /** Of the value. */ bytes: number }>
}

const ATTEMPTS_MAX = 50
/** Only writers use this limit: how much is read at once is up to the files. */
const LOG_BYTES = 2 ** 28

/**
 * Reads the log of the node whose database is in `directory`. It only reads, and only files, so the node may be
 * running: then the last writes, and those truncated meanwhile, may be missing. Rejects with LEVEL_NOT_SUPPORTED where
 * the log is not in files, with LEVEL_LOG_FORMAT where a newer version has written them, and with LEVEL_LOG_CORRUPT
 * where they are damaged, after what comes before that.
 */
export async function * readLog (
  directory: string,
  { from = 1 }: { from?: number } = {}
): AsyncGenerator<LogEntry, void, undefined> {
  const files = await nodeFiles(join(directory, 'quorum-level'))
  if (!(await files.list()).some(name => name.endsWith('.log'))) {
    throw new ReplicatorError(
      codes.notSupported,
      `There is no log in ${directory}: it is no database of a node, or has the log in itself (option log: ` +
        "'store'), and that only the node can read"
    )
  }
  const nodes = new Map<number, string>()
  let next = 0
  // A node that runs writes while this reads, and uses files again: what looks damaged may be gone, or complete, a
  // moment later.
  for (let [damage, attempts] = ['', 1]; ; attempts++) {
    try {
      for await (const records of fileLog(files, LOG_BYTES, { randomBytes: length => new Uint8Array(length) }).recover(
        null
      )) {
        for (const [, record] of records) {
          const { epoch, first, stamp, entries } = decodeGroup(record)
          for (const [i, entry] of entries.entries()) {
            const position = first + i
            if (position < next) continue
            next = position + 1
            if (entry.kind === 'register') nodes.set(position, entry.node)
            if (position >= from) yield describe(entry, position, epoch, stamp?.time ?? null, nodes)
          }
        }
      }
      return
    } catch (error) {
      const { message, code } = error as NodeJS.ErrnoException
      if (!(error instanceof WireError) && code !== 'ENOENT') throw error
      if (error instanceof FormatError && message === damage) {
        // Whoever takes it for damaged might delete it.
        throw new ReplicatorError(
          codes.logFormat,
          `The log in ${directory} was written by a newer version of quorum-level, or is damaged: ${message}`,
          { cause: error }
        )
      }
      if (message === damage || attempts === ATTEMPTS_MAX) {
        throw new ReplicatorError(
          codes.logCorrupt,
          `The log in ${directory} is damaged` +
            `${message === damage ? '' : ', or changes faster than it can be read'}: ${message}`,
          { cause: error }
        )
      }
      damage = message
    }
  }
}

function describe (
  entry: Entry,
  position: number,
  epoch: number,
  time: number | null,
  nodes: ReadonlyMap<number, string>
): LogEntry {
  const origin = entry.kind === 'register' ? position : entry.kind === 'line' ? 0 : entry.origin
  const kind: LogEntry['kind'] = entry.kind === 'register' ? 'open' : entry.kind
  const known = { position, epoch, time, kind, node: nodes.get(origin) ?? null, origin }
  if (entry.kind === 'skip') return { ...known, reason: entry.reason }
  if (entry.kind !== 'write') return known
  const operations = [...operationsOf(entry.body)].map(op => {
    return { type: op.type, key: op.key.slice(), bytes: op.type === 'put' ? op.value.length : 0 }
  })
  return { ...known, operations }
}
