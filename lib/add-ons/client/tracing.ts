/** Publishes the calls of clients. See "Tracing" in `docs/reference/stats.md`. */
import { currentMeter } from '../../base/meter.ts'
import { CallChannel } from '../../base/tracing.ts'

export type TracedOperation =
  'get' | 'getMany' | 'hasMany' | 'iterator' | 'write' | 'transaction' | 'increment' | 'timeLeft' | 'sync' | 'ready'

export type Trace = <Result>(operation: TracedOperation, call: () => Promise<Result>) => Promise<Result>

const channel = new CallChannel('client')

/** `address` returns the most recently connected node's address. */
export function tracer (client: object, address: () => string | undefined): Trace {
  function publish<Result> (operation: TracedOperation, call: () => Promise<Result>): Promise<Result> {
    const context: { client: object, operation: TracedOperation, address?: string | undefined } = { client, operation }
    return channel.publish(context, call, () => { context.address = address() })
  }
  return (operation, call) => {
    const result = channel.hasSubscribers ? publish(operation, call) : call()
    // A transaction also runs its function, so it reports its waits by itself.
    if (operation !== 'transaction') currentMeter()?.onWait(result)
    return result
  }
}
