import { optionsOf, signal } from '../base/options.ts'
import { assertNoCallback } from '../database/call-options.ts'

/** The options of a replicator's or a client's `ready()`. */
export interface ReadyOptions {
  /** Ends the wait with LEVEL_ABORTED. The node or client keeps working. */
  signal?: AbortSignal | undefined
}

const readOptions = optionsOf<ReadyOptions>()({ signal })

export function signalOfReady (options: ReadyOptions): AbortSignal | undefined {
  assertNoCallback(options)
  return readOptions(options).signal
}
