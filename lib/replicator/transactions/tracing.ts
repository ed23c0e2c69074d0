/** Publishes the transactions of nodes and clients. See "Tracing" in `docs/reference/stats.md`. */
import { CallChannel, CallMeter } from '../../base/tracing.ts'
import type { TransactionOptions } from './call.ts'
import { UNTRACED } from './call.ts'
import type { Transaction } from './transaction.ts'

type TransactionFunction = (tx: Transaction) => unknown

interface Runner {
  run (fn: TransactionFunction, options: TransactionOptions): Promise<unknown>
}

const channel = new CallChannel('transaction')

/** Calls `runner.run()`. */
export function traceTransaction (
  runner: Runner, fn: TransactionFunction, options: TransactionOptions
): Promise<unknown> {
  if (!channel.hasSubscribers || (options as { [UNTRACED]?: boolean } | null)?.[UNTRACED] === true) {
    return runner.run(fn, options)
  }
  const context = { operation: 'transaction', attempts: 0, waitedMs: 0 }
  const meter = new CallMeter()
  const counted: TransactionFunction = tx => {
    context.attempts = tx.attempt
    return fn(tx)
  }
  return channel.publish(context, () => meter.run(() => runner.run(counted, options)), () => {
    meter.end()
    context.waitedMs = meter.waitedMs
  })
}
