/** Publishes the calls of clients with `node:diagnostics_channel`. See "Tracing" in `docs/reference/client.md`. */

export type TracedOperation =
  'get' | 'getMany' | 'hasMany' | 'iterator' | 'write' | 'transaction' | 'increment' | 'timeLeft' | 'sync' | 'ready'

export type Trace = <Result>(operation: TracedOperation, call: () => Promise<Result>) => Promise<Result>

// Not imported: a client also runs where this module does not exist.
const diagnostics = globalThis.process?.getBuiltinModule?.('node:diagnostics_channel')
const channel = diagnostics?.tracingChannel?.('quorum-level:client')

/** `address` returns the most recently connected node's address. */
export function tracer (client: object, address: () => string | undefined): Trace {
  async function publish<Result> (operation: TracedOperation, call: () => Promise<Result>): Promise<Result> {
    const context: { client: object, operation: TracedOperation, address?: string | undefined } = { client, operation }
    let result: Result | undefined
    // Return nothing here: the channel would publish the result, which is user data.
    await channel?.tracePromise(async () => {
      try {
        result = await call()
      } finally {
        context.address = address()
      }
    }, context)
    return result as Result
  }
  return (operation, call) => channel?.hasSubscribers === true ? publish(operation, call) : call()
}
