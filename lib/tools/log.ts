import { join } from 'node:path'
import { integer, optional, optionsOf } from '../base/options.ts'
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
  /** The epoch in which the entry was written. */
  epoch: number
  /** Milliseconds by the live members' clocks; null at protocol level 1. */
  time: number | null
  /**
   * - `'write'`: a caller's write, or the deletion of expired keys.
   * - `'skip'`: a write that was not applied.
   * - `'open'`: a node incarnation begins to write.
   * - `'end'`: an incarnation ends, with its ephemeral keys.
   * - `'seeded'`: a founder's data are complete.
   * - `'line'`: a new epoch begins.
   */
  kind: Exclude<Entry['kind'], 'register'> | 'open'
  /** The originating node's id; null if there is none, or its `'open'` entry was truncated. */
  node: string | null
  /** The position of the originating node's `'open'` entry, or 0. */
  origin: number
  /** Why a write was not carried out. */
  reason?: SkipReason
  /** The write's puts and deletions. */
  operations?: Array<{ type: 'put' | 'del', key: Uint8Array, /** The value's size. */ bytes: number }>
}

const ATTEMPTS_MAX = 50
/** Required by `fileLog()`, but it limits only writers, not reads. */
const LOG_BYTES = 2 ** 28

const readOptions = optionsOf<{ from?: number }>()({ from: optional(integer({ min: 0 }), 1) })

/**
 * Reads the log of the node whose database is in `directory`. It only reads files, so the node may be running; the
 * newest writes, and those truncated meanwhile, may then be missing. Rejects with LEVEL_NOT_SUPPORTED if the log is not
 * in files, LEVEL_LOG_FORMAT if a newer version wrote it, and LEVEL_LOG_CORRUPT on reaching damage.
 */
export async function * readLog (
  directory: string,
  options: { from?: number } = {}
): AsyncGenerator<LogEntry, void, undefined> {
  const { from } = readOptions(options)
  const files = await nodeFiles(join(directory, 'quorum-level'))
  if (!(await files.list()).some(name => name.endsWith('.log'))) {
    throw new ReplicatorError(
      codes.notSupported,
      `There is no log in ${directory}: it is not a node's database, or the log is in the store (option log: ` +
        "'store'), where only the node can read it"
    )
  }
  const nodes = new Map<number, string>()
  let next = 0
  // Retry, because a running node appends to files and recycles them, which can briefly look like damage.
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
        // Use a distinct error, so that nobody deletes a newer log as corrupt.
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
