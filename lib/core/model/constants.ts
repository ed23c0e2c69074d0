/**
 * Constants that must be the same on all nodes of a cluster. **A change of one of these is a change of the protocol**:
 * two nodes with different numbers would decide differently on the same log, or read while others commit. So a new
 * number belongs to a new level (`level.ts`), and counts only in views of that level. `test/tidy/constants.test.ts`
 * finds each in the specification.
 */

/** How long a lease lasts, counted from the sending of the heartbeat that asked for it. */
export const LEASE_MS = 600
/**
 * Clocks run at most this much faster or slower than true time. The holder of a lease counts it shorter by that, all
 * others longer.
 */
export const CLOCK_RATE_BOUND = 0.05

/** No cluster should need more members: a bound for views and their messages. */
export const MEMBERS_MAX = 64
/** The `minConsensus` value that means "all other members". Real values are lower. */
export const ALL_OTHERS = 64

/** The origin table's capacity for members, and separately for observers. */
export const ORIGINS_MAX = 256
/**
 * The most ranges of rejected write numbers kept per origin. From level 2 on, ranges within the last `REJECTED_NUMBERS`
 * numbers always stay.
 */
export const REJECTED_RUNS_MAX = 64
export const REJECTED_NUMBERS = 4096
/** The idempotency keys of this many writes are kept, however old they are. */
export const KEYS_MAX = 16_384
/** How many history ids are kept. Older positions have none. */
export const LINES_MAX = 256

/** How far a write number may exceed its origin's highest accepted one. Larger than any window. */
export const NUMBERS_AHEAD_MAX = 65_536
/** How far a peer's epoch may exceed an up-to-date node's, so that no peer can exhaust the epochs. */
export const EPOCHS_AHEAD_MAX = 1_000_000
