import { DatabaseReplicator } from '../../../lib/replicator/replicator.ts'
import { systemInternals } from '../../../lib/replicator/system-internals.ts'

/** A machine's `program` that restarts after a full disk. The simulator's own nodes stay failed. */
export const restarting = class extends DatabaseReplicator {
  constructor (...[db, options, internals]: ConstructorParameters<typeof DatabaseReplicator>) {
    super(db, options, { ...internals!, restarter: systemInternals.restarter! })
  }
} as typeof DatabaseReplicator
