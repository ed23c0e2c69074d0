/** How much a sender may send, and when a receiver asks again. Pure. */
import { fixedLimits } from '../../../config/limits.ts'
import type { Receipt } from '../delta-transport.ts'

/** What a piece takes of the window. The surcharge bounds the number of pieces too. */
export function costOf (piece: Uint8Array): number {
  return piece.length + 1024
}

/** The first piece goes alone: its receipt often ends the delta, and a window of waste takes minutes on a bad line. */
export function isWindowOpen (unacknowledged: number, acknowledgements: number): boolean {
  return unacknowledged === 0 || (acknowledgements > 0 && unacknowledged < fixedLimits.exchangeWindowBytes.value)
}

/** How a delta ended at the receiver. `'refused'` needs a change at one of the sites; `'failed'` may pass by itself. */
export type DeltaOutcome = Exclude<Receipt, 'stored'> | 'aborted' | 'refused' | 'failed'

export interface RetryPlan {
  /** Before the next request. */
  readonly pauseMs: number
  /** Whether the sender is to keep the delta. */
  readonly mayResume: boolean
}

/** `repeats`: how many deltas in a row have ended alike just before. `bytes`: of the pieces that it took. */
export function retryPlanOf (outcome: DeltaOutcome, repeats: number, bytes: number): RetryPlan {
  switch (outcome) {
    case 'applied':
    case 'aborted': return { pauseMs: 0, mayResume: false }
    // Another connection is faster: let it be.
    case 'known': return { pauseMs: Math.min(5000, 10 + bytes / 8), mayResume: false }
    // Once is normal, as when the last connection stored a piece after the inbox was read.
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
