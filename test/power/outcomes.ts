/** Decides whether a job has passed, from the outcomes of its cuts. */
import { LOST } from './model.ts'
import type { Scenario, Step } from './scenarios.ts'

export interface Outcome {
  readonly step: Step
  /** Why the cut was not judged. */
  readonly skipped?: 'first opening' | 'torn file system'
  readonly fault?: string | null
  /** Whether the folder `mustReach` had files. */
  readonly hasReached?: boolean
}

/** Why the job has failed; null if it has passed. */
export function failureOf ({ mustLose, mustReach, restore, isProgram }: Scenario, outcomes: readonly Outcome[]): string | null {
  const judged = outcomes.filter(({ skipped }) => skipped === undefined)
  const faults = judged.flatMap(({ fault }) => fault ?? [])
  if (mustLose === true) return faults.some(fault => fault.startsWith(LOST)) ? null : 'no cut has lost a write, so the check is blind'
  if (faults.length > 0) return 'there are faults'
  if (judged.length <= outcomes.filter(({ skipped }) => skipped === 'torn file system').length) return 'too few cuts were judged'
  if (restore !== undefined && !judged.some(({ step }) => step === 'restored')) return 'no cut came after the restore'
  if (isProgram === true && !judged.some(({ step }) => step === 'adopting')) return 'no cut came during the adoption'
  if (mustReach !== undefined && !judged.some(({ hasReached }) => hasReached)) return `no cut has found files in ${mustReach}`
  return null
}

export function summaryOf (outcomes: readonly Outcome[]): string {
  const labels = outcomes.map(({ step, skipped }) => skipped === undefined ? step : `skipped for a ${skipped}`)
  const counts = [...new Set(labels)].map(label => `${labels.filter(other => other === label).length} ${label}`)
  const faults = outcomes.flatMap(({ fault }) => fault ?? [])
  const lost = faults.filter(fault => fault.startsWith(LOST)).length
  return `${outcomes.length} cuts (${counts.join(', ')}), ${lost} with lost writes, ${faults.length - lost} with other faults`
}
