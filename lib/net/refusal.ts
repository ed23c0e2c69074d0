import type { ErrorCode } from '../base/errors.ts'
import { codes } from '../base/errors.ts'

export const secretAdvice = "The option 'secret' must be the same on all nodes, including a newline at its end"

/** Returns the clause that ends a refusal message with its reason. */
export function reasonFor (code: ErrorCode): string {
  switch (code) {
    case codes.clusterMismatch:
      return 'since it belongs to another cluster'
    case codes.staleIdentity:
      return 'since it has seen a later start of this node, or another copy of its disk'
    case codes.unauthorized:
      return `since their secrets differ, or only one has a secret. ${secretAdvice}`
    case codes.version:
      return "since one of the two is too old for the other, or its option 'level' is too low. Upgrade it"
    case codes.queueFull:
      return 'since it has reached its connection limit'
    default:
      return `with ${code}`
  }
}
