/** Pure rules for flow control and retries. */
import { fixedLimits } from '../../../config/limits.ts'
import type { Receipt } from '../delta-transport.ts'

/** Returns a piece's share of the send window. The fixed overhead also bounds the number of pieces. */
export function costOf (piece: Uint8Array): number {
  return piece.length + 1024
}

/**
 * The first piece is sent alone: its answer often ends the transfer, and a wasted window costs minutes on a slow
 * connection.
 */
export function isWindowOpen (unacknowledged: number, acknowledgements: number): boolean {
  return unacknowledged === 0 || (acknowledgements > 0 && unacknowledged < fixedLimits.exchangeWindowBytes.value)
}

/** How a transfer ended at the receiver. `'refused'` needs a change at one site; `'failed'` may be transient. */
export type DeltaOutcome = Exclude<Receipt, 'stored'> | 'aborted' | 'refused' | 'failed'

export interface RetryPlan {
  /** The delay before the next request. */
  readonly pauseMs: number
  /** Whether the sender is to keep the delta. */
  readonly mayResume: boolean
}

/** `repeats` counts the directly preceding transfers with the same outcome. `bytes` is the amount received. */
export function retryPlanOf (outcome: DeltaOutcome, repeats: number, bytes: number): RetryPlan {
  switch (outcome) {
    case 'applied':
    case 'aborted': return { pauseMs: 0, mayResume: false }
    // Another connection delivered the data first, so back off.
    case 'known': return { pauseMs: Math.min(5000, 10 + bytes / 8), mayResume: false }
    // One stale result is normal: the previous connection may have stored a piece after the inbox was read.
    case 'stale': return { pauseMs: repeats === 0 ? 0 : retryMs(false, repeats - 1), mayResume: repeats === 0 }
    case 'busy': return { pauseMs: Math.min(60_000, 3000 * 2 ** repeats), mayResume: false }
    case 'refused': return { pauseMs: retryMs(true, repeats), mayResume: false }
    case 'failed': return { pauseMs: retryMs(false, repeats), mayResume: true }
    default: return outcome satisfies never
  }
}

export function retryMs (isRefusal: boolean, repeats: number): number {
  return isRefusal ? Math.min(60_000, 1000 * 2 ** repeats) : Math.min(3000, 100 * 2 ** repeats)
}
