import type { Release } from './releases.ts'
import { releases } from './releases.ts'

/** The groups and slow checks that this run leaves out. `.ci/run` chooses them, and the runner checks the names. */
export const leftOut: readonly string[] = process.env.TEST_LEAVE_OUT?.match(/[^\s,]+/g) ?? []

/** The releases for slow tests of mixed clusters. Tests of stored data and of programs take all `releases` instead. */
export const mixedReleases: readonly Release[] = releases.filter(({ name }) => !leftOut.includes(name))

/** The name of the slow check that runs a release in the tests of `versionPairs()`. */
export const pairsCheckOf = ({ name }: Release): string => `${name}-pairs`
