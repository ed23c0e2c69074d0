export interface Candidate {
  name: string
  cpuSeconds: number
  functions: readonly string[]
}

/** A file must add this many functions for each second of CPU. */
const GAIN_MIN = 0.25
/** The cost of loading a file, so that none looks free. */
const START_SECONDS = 1

/**
 * Repeatedly takes the file that adds the most functions for its CPU time, while the budget lasts. Each of the result has
 * only the functions that it adds.
 */
export function choose (candidates: readonly Candidate[], reached: ReadonlySet<string>, budgetSeconds: number): Candidate[] {
  const gainOf = ({ functions, cpuSeconds }: Candidate): number => functions.length / (cpuSeconds + START_SECONDS)
  const [best, ...others] = candidates
    .map(candidate => ({ ...candidate, functions: candidate.functions.filter(id => !reached.has(id)) }))
    .filter(candidate => candidate.cpuSeconds + START_SECONDS <= budgetSeconds && gainOf(candidate) >= GAIN_MIN)
    .sort((a, b) => gainOf(b) - gainOf(a))
  if (best === undefined) return []
  return [best, ...choose(others, new Set(best.functions), budgetSeconds - best.cpuSeconds - START_SECONDS)]
}
