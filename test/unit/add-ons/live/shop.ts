/** What the tests of offline writes share. */
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import type { Copy, MirrorOptions } from '../../../../lib/add-ons/live/client/index.ts'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import type { LiveOptions, MutatorContext, Mutators, StreamOptions } from '../../../../lib/add-ons/live/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { defer, eventually } from '../../../support/toolkit.ts'
import type { Fetch } from './support.ts'
import { createSite, secret, url } from './support.ts'

export const json = { valueEncoding: 'json' }

export const counting: Mutators<MutatorContext> = {
  async add (tx, key = 'count') { tx.put(key, (await tx.get(key) ?? 0) + 1) }
}

/** One node and one device, with a line between them that a test can change. */
export function createShop (t: Test, mutators = counting, options: Partial<LiveOptions> = {}, stream: Partial<StreamOptions> = {}) {
  const { db, replicator } = createSite(t)
  const [stock, devices] = [db.sublevel<string, any>('stock', json), db.sublevel('devices')]
  const errors: Error[] = []
  const streams = live(replicator, { secret, devices, onError: error => errors.push(error), ...options })
  const direct: Fetch = (url, init) => streams.response(new Request(url, init), { user: 'ann', db: stock, mutators, ...stream })
  const line = { fetch: direct }
  const local = new MemoryLevel<string, any>(json)
  const open = async (options: Partial<MirrorOptions> = {}, db = local): Promise<Copy<string, any>> => {
    const copy = await mirror(db, url, { user: 'ann', mutators, fetch: (url, init) => line.fetch(url, init), ...options })
    defer(t, () => copy.close())
    return copy
  }
  const synced = async (...args: Parameters<typeof open>): Promise<Copy<string, any>> => {
    const copy = await open(...args)
    await copy.sync()
    return copy
  }
  return { db, replicator, stock, devices, errors, streams, direct, line, local, open, synced }
}

export const offline: Fetch = () => Promise.reject(new Error('Offline'))

/** Resolves with the reasons of the rejections once nothing is pending. */
export async function settled (copy: Copy<string, any>): Promise<string[]> {
  await eventually(async () => (await copy.outbox()).pending.length === 0)
  return (await copy.outbox()).rejected.map(({ reason }) => reason)
}

/** A backup of a browser profile. */
export async function backUp (local: MemoryLevel<string, any>): Promise<MemoryLevel<string, any>> {
  const [backup, raw] = [new MemoryLevel<string, any>(json), { valueEncoding: 'utf8' }]
  await backup.batch((await local.iterator(raw).all()).map(([key, value]) => ({ type: 'put', key, value })), raw)
  return backup
}

/** Ends each pause of the copy at once. */
export function hurry (copy: Copy<string, any>): void {
  let error: unknown = null
  copy.addEventListener('change', () => {
    if (copy.error === error || (error = copy.error) === null) return
    // It rejects when the copy closes.
    setTimeout(() => { void Promise.allSettled([copy.sync()]) }, 2)
  })
}
