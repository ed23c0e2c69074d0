/** Gives `versioned()` a replicator's logger. Separate from `Kernel`, so that pages need not bundle that class. */
import { kernelParts } from './kernel-parts.ts'

/** Where the warnings of a replicator, or of a user's wrapper of one, go. For any other object, the console. */
export function loggerOf (owner: object): { warn (message: string): void } {
  return kernelParts.get((owner as { db?: object }).db ?? owner)?.runner.notices ?? console
}
