// A program of 0.9.0 that uses what that release has added: `compatLevel()`, also with a store that it types itself.
import { Replicator } from 'quorum-level'
import type { OldStore } from 'quorum-level/compat'
import { compatLevel } from 'quorum-level/compat'
import type { DiskBehaviour } from 'quorum-level/sim'

declare const store: Omit<OldStore, 'batch'> & { batch (operations: unknown[], options: object): Promise<void> }
const db = compatLevel<string, { text: string }>(store, { valueEncoding: 'json' })
export const replicator = Replicator(db)
export const greeting: Promise<{ text: string } | undefined> = db.get('greeting')

export const disk: DiskBehaviour = {
  readMs: 1, writeMs: 1, syncMs: 1, fileChanges: 0, holes: false, snapshots: true, failedWrites: 0, failedReads: 0, full: false, hangs: false
}
