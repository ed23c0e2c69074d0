import type { SlowMember } from '../../node/slow-members.ts'
import { counted } from './format.ts'
import type { Remark } from './health.ts'

export const slowCauses: Record<NonNullable<SlowMember['cause']>, string> = {
  silent: 'it does not answer',
  process: 'its event loop is blocked at times',
  disk: 'its disk is slow',
  network: 'its answers are late, probably because of the network'
}

/** A live member that is slow for a moment does not make the cluster unhealthy, and neither does a past demotion. */
export function remarkOnSlowMember (name: string, { cause, learner, demotions }: SlowMember): Remark {
  const count = counted(demotions, 'demotion')
  if (cause === null) return { health: 'good', text: `${name} was slow earlier (${count})` }
  const text = `${name} is slow: ${slowCauses[cause]}${demotions === 0 ? '' : ` (${count})`}`
  return learner ? { health: 'fair', text: `${text}. Writes do not wait for it` } : { health: 'good', text }
}
