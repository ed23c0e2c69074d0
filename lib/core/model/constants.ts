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
/** As a `minConsensus`: all others. No real one is as high. */
export const ALL_OTHERS = 64

/** The table of origins has so many rows of members, and as many of observers. */
export const ORIGINS_MAX = 256
/**
 * More runs of rejected numbers than this are not kept; the oldest go. From level 2 on, only those go that are older
 * than these numbers.
 */
export const REJECTED_RUNS_MAX = 64
export const REJECTED_NUMBERS = 4096
/** The idempotency keys of this many writes are kept, however old they are. */
export const KEYS_MAX = 16_384
/** This many names of the log are kept. Older positions have no name. */
export const LINES_MAX = 256

/** How far a number may be above the highest one taken of its origin: more than any origin's window. */
export const NUMBERS_AHEAD_MAX = 65_536
/** No peer gets further ahead of a node that is there: so none can use up the numbers of epochs. */
export const EPOCHS_AHEAD_MAX = 1_000_000
