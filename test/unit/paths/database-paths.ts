/** The databases on which the programs run. Each program gets a new one. */
import { becomePage, hidePage, showPage, turns } from '../../support/fake-page.ts'
import { isDeepStrictEqual } from 'node:util'
import { BrowserLevel } from 'browser-level'
import { MemoryLevel } from 'memory-level'
import { guardKeys } from '../../../lib/base/page/shared-store.ts'
import type { SimClusterOptions } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { emptyScene } from '../../sim/harness/active-scene.ts'
import { readyCluster } from '../../sim/harness/client-sockets.ts'

export type Contents = Array<[key: string, value: string]>

export interface Opened {
  readonly db: any
  /** The replicator, or the client again. */
  readonly owner?: any
  /** What another party reads, after a pause in virtual time. */
  readPeer (pauseMs: number): Promise<Contents>
  /** Lets time pass until `done()`. False if that hangs. */
  run (done: () => boolean): Promise<boolean>
  /** Whether the write of the key `probe` has gone down the path that the database stands for. */
  isReached (): Promise<boolean>
  end? (): void
}

/** A turn of a program that takes longer hangs: in virtual time, or in turns of the event loop. */
const HANG_MS = 120_000
const HANG_TURNS = 500_000

/**
 * Little virtual time passes, so that there are few heartbeats to simulate. The simulated store may read a key as late as
 * its answer, so its reads are faster than any write.
 */
const quick = { network: { delayMaxMs: 0.2 }, disk: { readMs: 0.01, writeMs: 0.1, syncMs: 0.2 } }

/** Undefined if the promise hangs. */
export async function settled<T> ({ run }: Opened, promise: Promise<T>): Promise<{ value: T } | undefined> {
  let isSettled = false
  const onSettled = (): void => { isSettled = true }
  promise.then(onSettled, onSettled)
  return await run(() => isSettled) ? { value: await promise } : undefined
}

export function contentsOf (db: any): Promise<Contents> {
  return db.iterator({ keyEncoding: 'hex', valueEncoding: 'hex' }).all()
}

/** Only the peer of an eventual node may lag. It gets about four seconds to have the `awaited` contents. */
export async function peerContents ({ owner, readPeer }: Opened, awaited: Contents): Promise<Contents> {
  let contents = await readPeer(0)
  if (owner?.exchange == null) return contents
  for (let ms = 4; ms <= 2048 && !isDeepStrictEqual(contents, awaited); ms *= 2) contents = await readPeer(ms)
  return contents
}

async function runTurns (done: () => boolean): Promise<boolean> {
  for (let left = HANG_TURNS; left > 0 && !done(); left--) await turns(1)
  return done()
}

/** The probe must arrive at the machine `b`, on which no program runs. */
function simulated (cluster: SimCluster, db: unknown, owner: unknown, isInRole: () => boolean): Opened {
  return {
    db,
    owner,
    async readPeer (pauseMs) {
      if (pauseMs > 0) await cluster.run(() => false, pauseMs)
      return await cluster.until(contentsOf(cluster.machine('b').db))
    },
    run: done => cluster.run(done, HANG_MS),
    async isReached () {
      await cluster.run(() => false, 500)
      return isInRole() && await cluster.until(cluster.machine('b').db.has('probe'))
    }
  }
}

async function node (name: string, options: SimClusterOptions, isInRole: (replicator: any) => boolean): Promise<Opened> {
  const cluster = new SimCluster({ ...options, ...quick }).start()
  await cluster.run(() => cluster.ready)
  const { db, replicator } = cluster.machine(name)
  return simulated(cluster, db, replicator, () => isInRole(replicator))
}

export async function reference (): Promise<Opened> {
  const db = new MemoryLevel()
  await db.open()
  return { db, run: runTurns, readPeer: () => contentsOf(db), isReached: () => db.has('probe') }
}

export const paths: Record<string, (seed: number) => Promise<Opened>> = {
  member: seed => node('a', { seed, names: seed % 3 === 0 ? ['a', 'b', 'c'] : ['b', 'a'] }, r => r.stats().role === 'member'),

  observer: seed => node('o', { seed, names: ['b', 'o'], replicators: { o: { role: 'observer' } } }, r => r.stats().role === 'observer'),

  async client (seed) {
    const { cluster, sockets } = await readyCluster({ seed, names: ['b'], ...quick })
    const { db, connections } = sockets.connect('client')
    await cluster.until(db.open())
    return simulated(cluster, db, db, () => connections.length > 0)
  },

  async fenced (seed) {
    const { cluster, queue, terms } = await emptyScene({ seed, names: ['a', 'b'], ...quick })
    await queue(cluster.machine('a'))
    return simulated(cluster, terms[0]!.db, undefined, () => !terms[0]!.signal.aborted)
  },

  eventual: seed => node('a', { seed, names: ['a', 'b'], replicator: { consistency: 'eventual' } }, r => r.exchange !== undefined),

  async page (seed) {
    const end = becomePage()
    const db = new BrowserLevel(`paths${seed}`)
    guardKeys(db as any, [''])
    await db.open()
    return {
      db,
      end,
      async readPeer () {
        const other = new BrowserLevel(`paths${seed}`)
        return await contentsOf(other).finally(() => other.close())
      },
      run: runTurns,
      /** Only a guarded store lets a call wait while its page is suspended. */
      async isReached () {
        // The page listens for its suspension from its first read or lock on.
        await db.has('probe')
        hidePage()
        const reading = db.has('probe')
        const waits = await Promise.race([reading.then(() => false), turns(100).then(() => true)])
        showPage()
        return await reading && waits
      }
    }
  }
}
