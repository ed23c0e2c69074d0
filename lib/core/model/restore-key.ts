/** The key of a restore's progress record, which exists from the restore's first write to its last. */
export const RESTORING: Uint8Array = Uint8Array.from('!quorum-level-archive!restoring', letter => letter.charCodeAt(0))
