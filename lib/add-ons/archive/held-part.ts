import { codes, ReplicatorError } from '../../base/errors.ts'
import { isInPrefix, isRangeInPrefix } from '../../core/model/replicated-prefix.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import { RESERVED } from '../../store/keys.ts'

/** A range of root database keys. An omitted bound is unlimited. */
export interface StoredRange {
  readonly gte?: Uint8Array | undefined
  readonly lt?: Uint8Array | undefined
}

/** The message omits the sublevel's name, which may be another tenant's. */
const WARNING = 'This node is an observer that holds only one sublevel, and leaves out all other keys. Use a member'

/** A warning if a range, or a list of keys, reaches beyond what this node holds. */
export function partWarning ({ settings: { part } }: Kernel, asked: StoredRange | Uint8Array[]): { warning?: string } {
  const isHeld = Array.isArray(asked)
    ? asked.every(key => isInPrefix(part, key))
    : isRangeInPrefix(part, [asked.gte ?? new Uint8Array(0), asked.lt ?? RESERVED])
  return isHeld ? {} : { warning: WARNING }
}

/** Refuses a dump or a deletion that would miss keys of its range. */
export function assertHeld (kernel: Kernel, range: StoredRange): void {
  if (partWarning(kernel, range).warning !== undefined) throw notHeldError()
}

export function notHeldError (): ReplicatorError {
  const message = 'This node is an observer that holds only one sublevel: name that sublevel, or use a member'
  return new ReplicatorError(codes.notSupported, message, { outcome: 'aborted' })
}
