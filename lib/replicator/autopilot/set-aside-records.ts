/** Pure helpers that record set-asides in autopilot's state. */
import { codes } from '../../base/errors.ts'
import type { DamageCause } from '../../store/damage.ts'
import { RECORDS_MAX } from '../../store/damage.ts'
import type { AutopilotState } from './volume.ts'

export const emptyState: AutopilotState = { cluster: '', id: '', repairedAt: null, expulsions: [] }

const unknownCause: DamageCause = { code: codes.corruption, cause: 'The cause of the damage was not recorded' }

/**
 * Returns `state` with a record of the set-aside that has just begun. Idempotent, since an interrupted set-aside is
 * repeated.
 */
export function withSetAside (state: AutopilotState, wall: number): AutopilotState {
  const { pending, setAsides = [] } = state
  if (pending === undefined && state.isUnreported === true) return state
  const record = { at: Math.floor(wall), ...pending ?? unknownCause }
  const records = [...setAsides, record].slice(-RECORDS_MAX)
  return { ...state, repairedAt: record.at, setAsides: records, pending: undefined, isUnreported: true }
}
