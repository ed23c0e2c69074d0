/** How a set-aside of damaged data enters autopilot's state, and leaves it. Pure. */
import { codes } from '../../base/errors.ts'
import type { DamageCause, DamageRecord } from '../../store/damage.ts'
import { RECORDS_MAX } from '../../store/damage.ts'
import type { AutopilotState } from './volume.ts'

/** A set-aside that nobody acknowledges is reported for this long. */
export const REPORT_MS = 30 * 86_400_000

export const emptyState: AutopilotState = { cluster: '', id: '', repairedAt: null, expulsions: [] }

const unknownCause: DamageCause = { code: codes.corruption, cause: 'The cause of the damage was not recorded' }

/** The state once a set-aside has begun. Idempotent, since a move that was interrupted begins again. */
export function withSetAside (state: AutopilotState, wall: number): AutopilotState {
  const { pending, setAsides = [] } = state
  if (pending === undefined && setAsides.length > 0) return state
  const record = { at: Math.floor(wall), ...pending ?? unknownCause }
  return { ...state, repairedAt: record.at, setAsides: [...setAsides, record].slice(-RECORDS_MAX), pending: undefined }
}

export function reportedSetAsides (state: AutopilotState | null, wall: number): DamageRecord[] {
  return state?.setAsides?.filter(({ at }) => wall - at < REPORT_MS) ?? []
}
