/** One of three processes of the scenario `run`, which embed their node and run dynalite under `runActive()`. */
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { ReplicatorOptions, ReplicatorStats } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import { serve } from './serve.ts'

export interface DynaliteConfig {
  installed: string
  folder: string
  replicator: ReplicatorOptions & { host: string, port: number }
}

export interface DynaliteMethods {
  stats (): Pick<ReplicatorStats, 'isCoordinator' | 'live'>
  /** Calls `runActive()`. Resolves when dynalite listens. */
  becomeActive (port: number): Promise<void>
  /** Calls `runActive()` behind an active process. This process fails if it takes over. */
  standBy (): void
}

const config = JSON.parse(process.argv[2] as string) as DynaliteConfig
const replicator = Replicator(new ClassicLevel(config.folder), config.replicator)
await replicator.listen({ host: config.replicator.host, port: config.replicator.port })
const library = createRequire(join(config.installed, 'node_modules/dynalite/index.js'))

serve({
  stats () {
    const { isCoordinator, live } = replicator.stats()
    return { isCoordinator, live }
  },
  becomeActive: port => new Promise((resolve, reject) => {
    runActive(replicator, 'dynalite', async (signal, term) => {
      // dynalite takes only a path, so the class that it opens is replaced.
      library('level').Level = function (_: string, options: object) { return term.open(options) }
      library('./index.js')({ path: 'data' }).listen(port, '127.0.0.1', resolve)
      await once(signal, 'abort')
      process.exit(1)
    }).catch(reject)
  }),
  standBy () {
    void runActive(replicator, 'dynalite', () => Promise.reject(new Error('The standby has taken over')))
  }
} satisfies DynaliteMethods)
