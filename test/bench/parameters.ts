/** What scenarios and reports have in common. */

/** This working tree, as a contender of the comparison. */
export const tree = 'tree'

/** The release against which targets are set: 0.7.0. */
export const baseline = '6b4f04a'

/** How many writes a writing node has under way, the `c` of the tables. */
export const concurrencies: readonly number[] = [1, 16, 64, 256]

/** Of the clusters in which nodes die and return. */
export const failureTimeoutMs = 1000
