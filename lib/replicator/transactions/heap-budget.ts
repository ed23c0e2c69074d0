import v8 from 'node:v8'
import vm from 'node:vm'
import { resourceLimits } from 'node:worker_threads'
import { codes, ReplicatorError } from '../../base/errors.ts'

const MIB = 2 ** 20
/** The heap that a write keeps until its transaction ends: the call, and each operation of it. */
const CALL_BYTES = 2048
const OPERATION_BYTES = 512
/** The heap that the commit needs on top of that. */
const COMMIT_CALL_BYTES = 160
const COMMIT_OPERATION_BYTES = 620
/** V8 gives up on a heap that is 80% full, if what is left cannot take the survivors of a young collection. */
const MARGIN_BYTES = 16 * MIB
const MARGIN_SHARE = 0.2
/** Transactions smaller than this are not measured, and larger ones at least this often. */
const STEP_BYTES = 8 * MIB

/**
 * Refuses the writes of a transaction before they exhaust the heap, which would kill the process. The estimates only
 * say when to measure and how much to reserve: what the earlier writes and the program take is measured.
 */
export class HeapBudget {
  /** For the commit. */
  #reserved = 0
  /** Writes of this estimated size are admitted before the next measurement. */
  #allowance = STEP_BYTES

  /** A budget for another run. Code that also runs in pages cannot import this class. */
  another (): HeapBudget { return new HeapBudget() }

  /** Accounts for one call with this many operations, or throws LEVEL_TOO_LARGE. */
  spend (operations: number): void {
    const bytes = CALL_BYTES + operations * OPERATION_BYTES
    const commitBytes = COMMIT_CALL_BYTES + operations * COMMIT_OPERATION_BYTES
    this.#reserved += commitBytes
    this.#allowance -= bytes + commitBytes
    if (this.#allowance >= 0) return
    const limit = heapLimit()
    const available = Math.max(limit - MARGIN_BYTES, limit * (1 - MARGIN_SHARE)) - bytes - this.#reserved
    if (heapUsed() > available) collectGarbage()
    const room = available - heapUsed()
    this.#allowance = Math.max(MIB, Math.min(room, STEP_BYTES))
    if (room >= 0) return
    throw new ReplicatorError(
      codes.tooLarge,
      `The transaction has too many writes for a heap of ${Math.round(limit / MIB)} MiB: split it, ` +
        'or write in batches, which take less memory than single calls',
      { outcome: 'aborted' }
    )
  }
}

/** Garbage included. */
function heapUsed (): number {
  return v8.getHeapStatistics().used_heap_size
}

/**
 * The limit of the old generation, where a transaction's writes end up. V8 reports only its sum with that of the young
 * generation, which is under 5% of it unless the program has set a limit.
 */
export function heapLimit (): number {
  const total = v8.getHeapStatistics().heap_size_limit
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ')
  const mib = /.*--max[-_]old[-_]space[-_]size=(\d+)/.exec(flags)?.[1] ?? resourceLimits.maxOldGenerationSizeMb
  return Math.min(total, Number(mib) * MIB || total * 0.95)
}

let collect: (() => void) | undefined

function collectGarbage (): void {
  collect ??= globalThis.gc ?? gcOfNewContext() ?? exposeGc() ?? (() => {})
  collect()
}

function gcOfNewContext (): (() => void) | undefined {
  return vm.runInNewContext('globalThis.gc') as (() => void) | undefined
}

/**
 * Node.js offers a synchronous full collection only as `gc()`, in contexts that are created while the flag is set. Call
 * this only if the flag is off: it is off again afterwards, and the program's own context never gets a `gc`.
 */
function exposeGc (): (() => void) | undefined {
  v8.setFlagsFromString('--expose-gc')
  try {
    return gcOfNewContext()
  } finally {
    v8.setFlagsFromString('--no-expose-gc')
  }
}
