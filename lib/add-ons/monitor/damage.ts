import type { DamageReport } from '../../node/scrub/report.ts'
import { timeOf } from './format.ts'
import type { Remark } from './health.ts'
import { advisory } from './health.ts'

/** `failed` lists the nodes whose status already explains why they stopped. */
export function remarksOnDamage (reports: readonly DamageReport[], failed: readonly string[], now: number): Remark[] {
  return reports
    .filter(({ id, state }) => state === 'set-aside' || !failed.includes(id))
    .map(report => {
      const text = describeDamage(report, now)
      return report.state === 'set-aside' ? advisory(text) : { health: 'fair', text }
    })
}

export function describeDamage ({ id, name, state, at, code, cause }: DamageReport, now: number): string {
  const [label, when] = [name || id.slice(0, 8) || 'This node', `${timeOf(at, now)} UTC`]
  if (state === 'stopped') return `${label} found its data damaged at ${when}, and stopped. ${cause} (${code})`
  return `${label} set damaged data aside at ${when}. ${cause} (${code}). ` +
    'Check its disk, then run quorum-level scrub --acknowledge on it'
}
