import { seedRange } from '../../support/seeds.ts'

/** The seeds that CI runs. */
export const defaultSeeds: number[] = seedRange(1, 42)
