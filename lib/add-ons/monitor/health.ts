/** `'fair'` needs an operator's attention, but not urgently. */
export type Health = 'good' | 'fair' | 'bad'

export interface Remark {
  health: Health
  text: string
  /** An advisory is shown, but does not affect `Status.health`, which scripts wait for. */
  isAdvisory?: true
}

/** A warning about something that does not impair the cluster now. */
export function advisory (text: string): Remark {
  return { health: 'fair', text, isAdvisory: true }
}

export function worstOf (remarks: readonly Remark[]): Health {
  return (['bad', 'fair'] as const).find(health => remarks.some(remark => remark.health === health)) ?? 'good'
}
