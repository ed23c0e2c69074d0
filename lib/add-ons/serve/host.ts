import type { AnyLevel } from '../../base/any-level.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import type { Serving } from '../../replicator/kernel/serving.ts'
import type { DatabaseReplicator } from '../../replicator/replicator.ts'
import type { AgeCeiling } from './age-ceiling.ts'

/** The node, as the code that answers clients sees it. */
export interface Host {
  readonly replicator: DatabaseReplicator<AnyLevel>
  readonly kernel: Kernel
  readonly serving: Serving
  readonly ageCeiling: AgeCeiling
  /** Counts committed client writes that were merged into another write's log position. */
  mergedWrites: number
}

/** The node handles raw bytes, because clients apply their own encodings. */
export const asBytes = { keyEncoding: 'view', valueEncoding: 'view' } as const
/** For `lookup`, whose data are text: classic-level hands out a string several times faster than a buffer. */
export const asText = { keyEncoding: 'utf8', valueEncoding: 'utf8' } as const
