import type { LogEntry } from '../log.ts'
import { readLog } from '../log.ts'
import { command, wholeNumberOf } from './command.ts'
import { directoryOf } from './database-directory.ts'
import { printableInLine } from './printable.ts'

const OPERATIONS_SHOWN = 5

export const log = command({
  summary: "Prints a node's log: who wrote what, and when. It only reads, so the node may be running.",
  words: 'DIR',
  options: {
    from: { value: 'POSITION', what: 'start at this position' },
    first: { value: 'N', what: 'only the first N entries' },
    last: { value: 'N', what: 'only the last N entries' }
  },
  examples: [
    ['log ./db1 --last 20', 'the latest writes'],
    ['log ./db1 --from 1200 --first 10', 'ten entries, from a position that stats() or an error has named'],
    ['log ./db1 --json | grep users/ann', 'who has changed this key']
  ],
  async run ([directory = ''], options, output) {
    const first = wholeNumberOf('first', options.first) ?? Infinity
    const last = wholeNumberOf('last', options.last) ?? Infinity
    const print = async (entry: LogEntry): Promise<void> => {
      await output.print(entryAsJson(entry), entryAsText(entry))
    }
    const kept: LogEntry[] = []
    let count = 0
    const from = wholeNumberOf('from', options.from) ?? 1
    for await (const entry of readLog(directoryOf(directory), { from })) {
      if (last === Infinity) await print(entry)
      // Trim in bulk, since each splice moves all remaining entries.
      else if (kept.push(entry) >= 2 * last) kept.splice(0, last)
      if (++count >= first) break
    }
    for (const entry of kept.slice(-last)) await print(entry)
    return true
  }
})

function entryAsJson ({ operations, ...entry }: LogEntry): object {
  if (operations === undefined) return entry
  return { ...entry, operations: operations.map(({ key, ...operation }) => ({ ...operation, key: textOf(key) })) }
}

function entryAsText (entry: LogEntry): string {
  const { position, epoch, time, node, origin } = entry
  const when = time === null ? '' : `  ${new Date(time).toISOString()}`
  const who = node !== null ? node.slice(0, 8) : origin === 0 ? 'cluster ' : `start ${origin}`
  return `${String(position).padStart(8)}  epoch ${epoch}${when}  ${who}  ${describeAction(entry)}`
}

function describeAction ({ kind, reason, operations = [] }: LogEntry): string {
  if (kind === 'write') {
    const shown = operations
      .slice(0, OPERATIONS_SHOWN)
      .map(({ type, key, bytes }) => `${type} ${printableInLine(textOf(key))}${type === 'put' ? ` (${bytes} B)` : ''}`)
    const more = operations.length - OPERATIONS_SHOWN
    return `${shown.join(', ')}${more > 0 ? `, and ${more} more` : ''}`
  }
  return kind === 'skip' ? `rejected: ${reasons[reason ?? 'withdrawn']}` : kinds[kind]
}

const kinds = {
  open: 'begins to write',
  end: 'is gone; its ephemeral keys are deleted',
  seeded: 'imported its existing data',
  line: 'begins a new epoch'
}

const reasons = {
  withdrawn: 'withdrawn',
  seeded: 'its data was already imported',
  repeated: 'written before, under this idempotency key',
  differs: 'another write has this idempotency key',
  conflict: 'transaction conflict',
  crowded: 'too many nodes own keys'
}

/** Formats a key as UTF-8, or else as hex. */
function textOf (key: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(key)
  } catch {
    return `0x${Buffer.from(key).toString('hex')}`
  }
}
