/** Counts what a node notices of failures, real or not. */
import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { DatabaseReplicator } from '../../../index.ts'
import type { Level } from './level.ts'

export interface Troubles {
  /** Members that were live in one view, and not in the next. */
  exclusions: number
  disconnects: number
  /** The longest that the event loop of this process was late. */
  stallMs: number
}

export interface TroubleMethods {
  watchTroubles (): void
  troubles (): Troubles
}

export function troubleMethods (replicator: DatabaseReplicator<Level>): TroubleMethods {
  const delays = monitorEventLoopDelay({ resolution: 20 })
  const counts = { exclusions: 0, disconnects: 0 }
  return {
    watchTroubles () {
      let before: readonly string[] = replicator.stats().live
      replicator.on('view', ({ live }) => {
        counts.exclusions += before.filter((id) => !live.includes(id)).length
        before = live
      })
      replicator.on('disconnect', () => { counts.disconnects++ })
      delays.enable()
    },
    troubles: () => ({ ...counts, stallMs: delays.max / 1e6 })
  }
}
