/**
 * The prefix of an archive's `stats().error` if only deleting old files fails. Monitors receive the error as text, and
 * recognise this less severe case by the prefix.
 */
export const NOT_PRUNED = 'Old files are not pruned'
