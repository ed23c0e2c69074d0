import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Replicator } from '../../../index.ts'
import { exchange } from '../../../lib/add-ons/exchange/index.ts'
import type { Exchange } from '../../../lib/add-ons/exchange/index.ts'
import { openLevel, putOf } from './level.ts'
import type { Sites } from './sites.ts'

const host = '127.0.0.1'
const patiently = { timeoutMs: 3_600_000 }

/** A single node that does not sync. */
export async function openSite (location: string) {
  const db = await openLevel(location)
  const replicator = Replicator(db, { durability: 'memory' })
  await replicator.ready()
  return { db, replicator }
}

/** Two single nodes, and an exchange over TCP on the loopback. Its errors end the process. */
export async function levelSites (location: string): Promise<Sites> {
  const source = await openSite(join(location, 'source'))
  const target = await openSite(join(location, 'target'))
  const sending = exchange(source.replicator, { db: source.replicator.db, site: 'source', keepMs: 1 })
  const { address: { port } } = await sending.listen({ host, port: 0 })
  const stop = new AbortController()
  let receiving: Exchange | null = null
  let following = Promise.resolve()

  const copy = async (): Promise<void> => {
    receiving ??= exchange(target.replicator, { db: target.replicator.db, site: 'target', peers: [{ host, port }] })
    await receiving.flush(patiently)
  }
  // Without a link, `flush()` would wait for one. Listing the conflicts only gives the writes their versions.
  const settle = async (): Promise<void> => {
    await (receiving === null ? Array.fromAsync(sending.conflicts()) : sending.flush(patiently))
  }
  const disconnect = async (): Promise<void> => {
    await receiving?.close()
    receiving = null
  }

  return {
    write: (entries) => source.db.batch(entries.map(putOf)),
    remove: (keys) => source.db.batch(keys.map((key) => ({ type: 'del', key }))),
    put: ({ key, value }) => source.db.put(key, value),
    settle,
    async collect () {
      await settle()
      while (sending.stats().tombstones > 0) await delay(20)
    },
    copy,
    disconnect,
    async follow (onKey) {
      await copy()
      following = (async () => {
        for await (const { changes = [] } of target.replicator.changes({ signal: stop.signal })) for (const { key } of changes) onKey(key)
      })().catch((error: Error) => { if (!stop.signal.aborted) throw error })
    },
    read: (site) => ({ source, target })[site].db.iterator(),
    async close () {
      stop.abort()
      await following
      await disconnect()
      await sending.close()
      for (const { db, replicator } of [source, target]) {
        await replicator.close()
        await db.close()
      }
    }
  }
}
