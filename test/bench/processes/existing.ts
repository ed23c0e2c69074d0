/** A process of the scenario `existing`: a program on a local LevelDB, one of three under `runActive()`, or remote callers. */
import { once } from 'node:events'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { ReplicatorOptions, ReplicatorStats } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import type { Term } from '../../../lib/add-ons/lock/index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import type { Library, Scene } from './libraries.ts'
import { libraries, mqttPublishers } from './libraries.ts'
import { serve } from './serve.ts'

export type LibraryName = keyof typeof libraries

export interface ExistingConfig {
  installed: string
  folder: string
  sync?: boolean
  /** Missing on a local LevelDB. */
  replicator?: ReplicatorOptions & { host: string, port: number }
}

export interface ExistingMethods {
  stats (): Pick<ReplicatorStats, 'isCoordinator' | 'live'>
  /** Calls `runActive()`. With `waits`, resolves when this process is active. */
  queue (waits: boolean): Promise<void>
  /** Starts a library on new data. Resolves with whether it needs remote callers. */
  start (name: LibraryName, port: number): Promise<boolean>
  /** Makes this process the remote callers of the broker at that port. */
  connect (port: number, callers: number): Promise<void>
  /** Makes this many calls in all, and resolves with their rate. */
  run (callers: number, calls: number): Promise<number>
  count (): Promise<number>
}

const config = JSON.parse(process.argv[2] as string) as ExistingConfig
const replicator = config.replicator && Replicator(new ClassicLevel(config.folder), config.replicator)
let term: Term | null = null
let library: Library
let call: Library['call']
let made = 0

function sceneOf (name: string, port: number): Scene {
  return { installed: config.installed, location: term === null ? join(config.folder, name) : name, term, sync: config.sync === true, port }
}

const methods: ExistingMethods = {
  stats () {
    const { isCoordinator, live } = replicator!.stats()
    return { isCoordinator, live }
  },
  queue: waits => new Promise(resolve => {
    void runActive(replicator!, 'bench', async (signal, given) => {
      term = given
      resolve()
      await once(signal, 'abort')
    })
    if (!waits) resolve()
  }),
  async start (name, port) {
    library = await libraries[name](sceneOf(name, port))
    call = library.call
    return call === undefined
  },
  async connect (port, callers) { call = await mqttPublishers(sceneOf('', port), callers) },
  async run (callers, calls) {
    const began = performance.now()
    let next = made
    made += calls
    await Promise.all(Array.from({ length: callers }, async (_, caller) => {
      for (let n; (n = next++) < made;) await call!(caller, n)
    }))
    return 1000 * calls / (performance.now() - began)
  },
  count: () => library.count()
}

if (config.replicator !== undefined) await replicator!.listen(config.replicator.port, config.replicator.host)
serve({ ...methods })
