import { once } from 'node:events'
import type { DatabaseReplicator } from '../../../index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import { freshKey, valueOf } from './entries.ts'
import type { Level } from './level.ts'
import { levelWriter } from './level.ts'
import type { LoadSpec } from './load.ts'
import { Load } from './load.ts'

export interface ActiveMethods {
  /** Calls `runActive()`. Resolves when this process is active, and has written one entry. */
  becomeActive (): Promise<void>
  /** Calls `runActive()` behind an active process. This process fails if it takes over. */
  standBy (): Promise<void>
  /** Like `runLoad()`, on the fenced database. */
  runFencedLoad (spec: LoadSpec, count: number): Promise<number>
}

export function activeMethods (replicator: DatabaseReplicator<Level>): ActiveMethods {
  let load: Load
  return {
    becomeActive: () => new Promise((resolve, reject) => {
      runActive(replicator, 'bench', async (signal, term) => {
        const db = term.open()
        load = new Load(levelWriter(db as Level))
        resolve(db.put(freshKey(), valueOf(100)))
        await once(signal, 'abort')
      }).catch(reject)
    }),
    async standBy () {
      void runActive(replicator, 'bench', () => Promise.reject(new Error('The standby has taken over')))
    },
    runFencedLoad: (spec, count) => load.run(spec, count)
  }
}
