/** Counts the I/O of all nodes in this process, and hands its timing to a scheduler. The patches stay until the process ends. */
import fs from 'node:fs'
import { createRequire } from 'node:module'
import { Duplex } from 'node:stream'
import type { Timer } from '../../../../lib/base/env.ts'
import type { Scheduler } from './scheduler.ts'

type Patchable = Record<string, (...args: any[]) => any>
type Data = string | Uint8Array

/** The counts that do not depend on V8. */
export const ioCounts = {
  /** The keys that LevelDB was asked for, and the iterators that it opened. */
  reads: 0,
  /** The asynchronous calls of LevelDB, and the writes to the log. */
  hops: 0,
  /** The writes to a connection. Messages of one turn share one. */
  frames: 0,
  /** The keys and values written to LevelDB. */
  storedBytes: 0,
  logBytes: 0
}

/** `library` is the URL of a build's index.js. */
export async function instrument (scheduler: Scheduler, library: string): Promise<void> {
  const load = (path: string): Promise<any> => import(new URL(`lib/${path}.js`, library).href)
  Object.assign((await load('base/env')).realEnvironment, scheduler.environment)
  Object.assign((await load('add-ons/client/environment')).clientEnvironment, scheduler.environment, { isFinishing: undefined, processName: undefined })
  // Releases before 3.0.0 have no read cache.
  if (fs.existsSync(new URL('lib/replicator/read-cache', library))) Object.assign((await load('replicator/read-cache/create')).realTurns, scheduler.environment)
  // The guard against split keys uses the global timers.
  Object.assign(globalThis, { setTimeout: scheduler.environment.setTimer, clearTimeout: (timer?: Timer | number) => { if (typeof timer === 'object') timer?.cancel() } })
  instrumentLevelDb(scheduler)
  instrumentLog(scheduler, Object.getPrototypeOf(await (await load('store/system-files')).nodeFiles('.')))
}

function instrumentLevelDb (scheduler: Scheduler): void {
  const binding: Patchable = createRequire(import.meta.url)('classic-level/binding.js')
  const read = (): void => { ioCounts.reads++ }
  const readMany = (keys: Data[]): void => { ioCounts.reads += keys.length }
  const put = (key: Data, value?: Data): void => { ioCounts.storedBytes += Buffer.byteLength(key) + Buffer.byteLength(value ?? '') }
  const del = (key: Data): void => { put(key) }
  const counters: Patchable = {
    db_get: read,
    db_get_sync: read,
    db_has: read,
    iterator_init: read,
    db_get_many: readMany,
    db_has_many: readMany,
    db_put: put,
    batch_put: put,
    db_del: del,
    batch_del: del,
    batch_do: (all: Array<{ key: Data, value?: Data }>) => { for (const { key, value } of all) put(key, value) }
  }
  for (const name in counters) if (!(name in binding)) throw new Error(`classic-level has no ${name}() to count`)
  for (const [name, native] of Object.entries(binding)) {
    const count = counters[name]
    binding[name] = (...args) => {
      count?.(args[1], args[2])
      const result = native(...args)
      if (!(result instanceof Promise)) return result
      ioCounts.hops++
      return scheduler.hold(result)
    }
  }
}

/** The log is written to its files, but not synced. */
function instrumentLog (scheduler: Scheduler, files: Patchable): void {
  const calls = fs as unknown as Patchable
  const open = calls.open!
  calls.open = (path, flags, ...rest) => open(path, typeof flags === 'number' ? flags & ~fs.constants.O_DSYNC : flags, ...rest)
  calls.fdatasync = calls.fsync = (_, done) => { done(null) }
  for (const name of ['write', 'writev']) {
    const writeSync = calls[`${name}Sync`]!
    calls[name] = (...args) => {
      const done = args.pop()
      const bytes = writeSync(...args)
      ioCounts.hops++
      ioCounts.logBytes += bytes
      scheduler.later(() => done(null, bytes))
    }
  }
  for (const name of ['list', 'size', 'read', 'create', 'rename', 'remove', 'open']) {
    const real = files[name]!
    files[name] = function (...args) { return scheduler.hold(real.apply(this, args)) }
  }
}

/** Returns the dialler's end of a connection to `server`. */
export function connectTo (scheduler: Scheduler, server: NodeJS.ReadWriteStream): Duplex {
  const ends: Duplex[] = [1, 0].map(other => {
    const chunks: Buffer[] = []
    const deliver = (): void => { ends[other]!.push(Buffer.concat(chunks.splice(0))) }
    return new Duplex({
      read () {},
      writev (all, done) {
        // `pipe()` gives the server's end each message alone, and chance decides which of two members has that end.
        if (other === 1 || chunks.length === 0) ioCounts.frames++
        if (chunks.length === 0) scheduler.later(deliver)
        for (const { chunk } of all) chunks.push(Buffer.from(chunk))
        done()
      }
    })
  })
  ends[1]!.pipe(server).pipe(ends[1]!)
  return ends[0]!
}
