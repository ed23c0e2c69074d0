/** How an archive's `stats().error` begins if only its pruning fails. Monitors pass that error on as text. */
export const NOT_PRUNED = 'Old files are not pruned'
