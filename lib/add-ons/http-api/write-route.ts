/** The route that changes rows and jobs in one transaction. */
import { codes, ReplicatorError } from '../../base/errors.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { declareWrite } from '../handle/declare-write.ts'
import { TableError } from '../table/errors.ts'
import { anyJson, flag, list, object, oneOf, optional, text } from './fields.ts'
import { add, discard, pause, resume, retry, runNow } from './job-operations.ts'
import type { Route } from './job.ts'
import { withDetails } from './job.ts'
import { assertKeysFit } from './json-memory.ts'
import { adminLimits } from './protocol.ts'
import type { Reads } from './read-limiter.ts'
import { readOne } from './read-limiter.ts'
import { del, insert, put } from './row-operations.ts'
import type { Scope } from './scope.ts'
import type { Operation } from './write-context.ts'
import { WriteContext } from './write-context.ts'

const readers = { insert, put, del, add, runNow, retry, discard, pause, resume }
const readType = oneOf(...Object.keys(readers) as Array<keyof typeof readers>)
/** The most pairs of operation type and target in one log line. */
const LOGGED_MAX = 20

/** Ends the transaction of a dry run without a commit. */
class Rollback extends Error {
  results: object[] = []
}

export const write: Route = (node, request, root) => {
  const shape = { operations: list(anyJson, adminLimits.operations), idempotencyKey: optional(text) }
  const { dryRun, log, ...fields } = object({ ...shape, dryRun: flag, log: flag })(request, 'request')
  const operations = fields.operations.map((json, position) => readOperation(json, position, root))
  const idempotencyKey = dryRun ? undefined : fields.idempotencyKey && root.idempotencyKey(fields.idempotencyKey)
  const kinds = new Set(operations.map(({ type, prefix }) => `${type} ${sublevelNames(prefix).join(' > ')}`))
  let charged = 0

  async function applyAll (context: WriteContext, reads: Reads): Promise<object[]> {
    const results: object[] = []
    for (const [position, { apply }] of operations.entries()) {
      results.push(await readOne(reads, () => apply(context).catch((error: Error) => {
        throw context.tx.signal.aborted ? error : failedAt(position, error)
      })))
      // After a timeout, the request has ended, and nothing would release a charge.
      context.tx.signal.throwIfAborted()
      const { size } = context
      if (size > adminLimits.requestBytes) {
        const message = `The old rows, jobs and index entries of a request exceed ${adminLimits.requestBytes} bytes`
        throw new ReplicatorError(codes.tooLarge, message, { outcome: 'aborted' })
      }
      if (size > charged) root.charge(2 * (size - charged))
      charged = Math.max(charged, size)
    }
    if (dryRun) throw Object.assign(new Rollback(), { results })
    return results
  }

  return {
    ...!dryRun && { change: { operations: operations.length, kinds: [...kinds].slice(0, LOGGED_MAX) } },
    isAlwaysLogged: log,
    storesJson: true,
    async run (signal, reads) {
      const contexts: WriteContext[] = []
      try {
        const results = await node.replicator.transaction(tx => {
          if (!dryRun) declareWrite(tx)
          const context = new WriteContext(node, tx, dryRun, reads)
          contexts.push(context)
          return applyAll(context, reads)
        }, { idempotencyKey, signal })
        return results === undefined ? { repeated: true } : { results }
      } catch (error) {
        if (error instanceof Rollback) return { results: error.results }
        // The token's memory is full, or the node's queue is: either refuses before a commit.
        const { code, message, outcome = 'aborted' } = error as ReplicatorError
        throw code === codes.queueFull ? new ReplicatorError(code, message, { outcome }) : error
      } finally {
        await Promise.all(contexts.map(context => context.close()))
      }
    }
  }
}

function readOperation (json: unknown, position: number, root: Scope): Operation & { type: string } {
  try {
    const type = readType((json as { type?: unknown } | null)?.type, 'type')
    const { type: _type, ...fields } = json as Record<string, unknown>
    assertKeysFit([fields.key, fields.id, fields.cursor])
    return { type, ...readers[type](fields, root) }
  } catch (error) {
    throw failedAt(position, error as Error)
  }
}

function failedAt (operation: number, error: Error): Error {
  const { index, issues } = error instanceof TableError ? error : {} as Partial<TableError>
  return withDetails(error, { operation, index, issues })
}
