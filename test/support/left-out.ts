import type { Release } from './releases.ts'
import { OLDEST_MIXED, releases, releasesSince } from './releases.ts'

/** The tests and releases that this run leaves out. The runner checks the names. */
export const leftOut: readonly string[] = process.env.TEST_LEAVE_OUT?.match(/[^\s,]+/g) ?? []

/** The releases that can be left out, as `--ci` does: all but the last. */
export const olderReleases: readonly string[] = releases.slice(0, -1).map(({ name }) => name)

/** The releases for tests of mixed clusters. Tests of stored data take all `releases` instead. */
export const mixedReleases: readonly Release[] = releasesSince(OLDEST_MIXED).filter(({ name }) => !leftOut.includes(name))
