import type { Release } from './releases.ts'
import { releases } from './releases.ts'

/** The tests and releases that this run leaves out. The runner checks the names. */
export const leftOut: readonly string[] = process.env.TEST_LEAVE_OUT?.match(/[^\s,]+/g) ?? []

/** The releases that can be left out, as `--ci` does: all but the last. */
export const olderReleases: readonly string[] = releases.slice(0, -1).map(({ name }) => name)

/** The releases for slow tests of mixed clusters. Tests of stored data and of programs take all `releases` instead. */
export const mixedReleases: readonly Release[] = releases.filter(({ name }) => !leftOut.includes(name))
