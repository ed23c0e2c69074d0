/** `SEEDS=7`, `SEEDS=1-500` or `SEEDS=3,9` replaces the seeds of every search. Importing this does not change a file's tier. */

export const chosenSeeds: number[] | undefined = process.env.SEEDS === undefined ? undefined : parseSeeds(process.env.SEEDS)

export function parseSeeds (text: string): number[] {
  return text.split(',').flatMap(part => {
    const [first = 0, last = first] = part.split('-').map(Number)
    if (!/^\d+(-\d+)?$/.test(part) || last < first) throw new Error(`SEEDS must be like 7, 1-500 or 3,9, but is "${text}"`)
    return seedRange(first, last)
  })
}

export function seedRange (first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, i) => first + i)
}

/** For assertions that a search has reached some state: other seeds need not reach it. */
export const hasDefaultSeeds: boolean = chosenSeeds === undefined

let recordedSeeds: readonly number[] = []

/** With `--ci`, the runner sets the seeds that catch the planted bugs of the next file. */
export function setRecordedSeeds (seeds: readonly number[]): void {
  recordedSeeds = seeds
}

/** The chosen seeds, or else these, with the recorded ones that they lack. */
export function seedsOrList (seeds: readonly number[]): number[] {
  return chosenSeeds ?? [...new Set([...seeds, ...recordedSeeds])]
}

/** The same for the seeds from `first` to `last`. */
export function seedsOr (first: number, last: number): number[] {
  return seedsOrList(seedRange(first, last))
}

/** For a file that takes one seed in a run: the chosen one, or else `fallback`. */
export function oneSeed (fallback: number = Math.floor(Math.random() * 1e6)): number {
  const [seed = fallback, ...others] = chosenSeeds ?? []
  if (others.length > 0) throw new Error('This file takes one seed at a time, such as SEEDS=7')
  return seed
}
