import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { DatabaseReplicator } from '../../../index.ts'
import type { Level } from './level.ts'

export interface ScrubMethods {
  /** Resolves with the bytes that were compared, and the longest that the event loop of this process was late. */
  scrub (): Promise<{ bytes: number, seconds: number, stallMs: number }>
}

export function scrubMethods (replicator: DatabaseReplicator<Level>): ScrubMethods {
  return {
    async scrub () {
      const delays = monitorEventLoopDelay({ resolution: 1 })
      delays.enable()
      const { complete, why, damagedKeys, disputedKeys, bytes, startedAt, endedAt } = await replicator.scrub()
      delays.disable()
      if (!complete || damagedKeys + disputedKeys > 0) throw new Error(`A healthy cluster fails its scrub: ${why}`)
      return { bytes, seconds: (endedAt - startedAt) / 1000, stallMs: delays.max / 1e6 }
    }
  }
}
