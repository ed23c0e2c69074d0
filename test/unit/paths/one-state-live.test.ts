/** Checks docs/reference/database.md#which-reads-show-one-state for live copies, with the marks of `one-state`. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import type { Copy } from '../../../lib/add-ons/live/client/index.ts'
import { collection, copyState, mirror } from '../../../lib/add-ons/live/client/index.ts'
import type { MutatorContext, Mutators } from '../../../lib/add-ons/live/index.ts'
import { live } from '../../../lib/add-ons/live/index.ts'
import { marksIn } from '../../support/marked-reads.ts'
import { sampler } from '../../support/tier.ts'
import { defer, eventually } from '../../support/toolkit.ts'
import { createShop, offline, settled } from '../add-ons/live/shop.ts'
import type { Fetch } from '../add-ons/live/support.ts'
import { secret, url } from '../add-ons/live/support.ts'
import type { Case } from './one-state-cases.ts'
import { nameOf, startCase } from './one-state-cases.ts'

const timeout = 600_000
const PATIENCE_MS = 60_000
const DATABASE_READS = ['getMany', 'hasMany', 'iterator', 'keys', 'values']

/** Starts `read` just before each batch of the store, and again after it, so that it sees every stored state. */
function readAroundBatches (store: any, read: () => Promise<unknown>): () => Promise<unknown> {
  const reads: Array<Promise<unknown>> = []
  const batch = store._batch
  store._batch = async (...args: unknown[]) => {
    reads.push(read())
    await batch.apply(store, args)
    reads.push(read())
  }
  return function stop () {
    store._batch = batch
    return Promise.all(reads)
  }
}

async function loadCollection (copy: Copy<string, string, any>): Promise<unknown> {
  const rows = collection(copy)
  const snapshot = await new Promise(resolve => rows.subscribe(() => { resolve(rows.getSnapshot()) }))
  rows.close()
  return snapshot
}

/** Calls `move` after each of the first three events, so that the mark moves between the pieces of a download. */
function moveDuringDownload (fetch: Fetch, move: () => Promise<void>): Fetch {
  let movesLeft = 3
  return async (...args) => {
    const response = await fetch(...args) as Response
    const events = new TransformStream<Uint8Array>({
      async transform (chunk, output) {
        if (Buffer.from(chunk).includes('"type":"changes"') && movesLeft-- > 0) await move()
        output.enqueue(chunk)
      }
    })
    return new Response(response.body?.pipeThrough(events), response)
  }
}

async function checkCopy (t: Test, given: Case, place: 'member' | 'observer' | 'client'): Promise<void> {
  const { collection: items, move, ...nodes } = await startCase(t, given)
  const marksSeen = new Map<string, Set<number>>()
  function record (name: string, result: unknown): void {
    marksSeen.set(name, (marksSeen.get(name) ?? new Set<number>()).add(marksIn(result)))
  }
  // On the server, a mutator is a transaction, which `one-state` checks.
  const mutators: Mutators<MutatorContext> = {
    async read (tx, _args, server) {
      if (server !== undefined) return
      const first = await tx.iterator({ limit: 1 }).all()
      // Each move runs a pending mutator again.
      if (!marksSeen.has('mutator')) await move()
      record('mutator', [first, await tx.values({ gt: first[0]![0] }).all()])
    }
  }
  const db = items.open(nodes[place])
  const devices = db.parent.sublevel('devices')
  const streams = live(nodes[place], { secret, devices, mutatorTimeoutMs: PATIENCE_MS, onError: t.error })
  defer(t, () => streams.close())
  const fetch = moveDuringDownload((url, init) =>
    streams.response(new Request(url, init), { user: 'ann', db, mutators }), move)
  const local = new MemoryLevel()
  const copy = await mirror(local, url, { user: 'ann', mutators, fetch, timeoutMs: PATIENCE_MS })
  defer(t, () => copy.close())
  const kept = collection(copy)
  kept.subscribe(() => { if (kept.getSnapshot().ready) record('kept collection', kept.getSnapshot()) })
  const reads = [
    ...items.reads.filter(({ name }) => DATABASE_READS.includes(name)),
    { name: 'new collection', run: () => loadCollection(copy) }
  ]
  const stopReading = readAroundBatches(local, async () => {
    if (copy.complete) await Promise.all(reads.map(async ({ name, run }) => { record(name, await run(copy.db, copy)) }))
  })

  await copy.sync()
  await move()
  await copy.sync()
  await stopReading()
  await copy.mutate('read')
  t.deepEqual(await settled(copy), [], 'the mutation is accepted')
  for (const name of [...DATABASE_READS, 'new collection', 'kept collection', 'mutator']) {
    t.deepEqual([...marksSeen.get(name) ?? []], [1], name)
  }
}

const isChosen = sampler(6)
const cases: Case[] = [
  { kind: 'keys', count: 1025, itemBytes: 0, hasSnapshots: true },
  // This range is downloaded in several pieces.
  { kind: 'keys', count: 17, itemBytes: 80_000, hasSnapshots: false }
]

for (const given of cases) {
  for (const place of (['member', 'observer', 'client'] as const).filter(isChosen)) {
    test(`each read of a live copy shows one state: ${place}, ${nameOf(given)}`, { timeout }, async (t) => {
      await checkCopy(t, given, place)
    })
  }
}

test('an outbox lists each mutation once while the server rejects them', { timeout }, async (t) => {
  const count = 17
  const shop = createShop(t, { refuse (tx, _args, server) { if (server !== undefined) tx.reject('No') } })
  await (await shop.synced()).close()
  shop.line.fetch = offline
  const copy = await shop.open()
  for (let i = 0; i < count; i++) await copy.mutate('refuse')
  const state = copyState(copy)
  defer(t, state.close)
  await eventually(() => state.getSnapshot().pending.length === count)
  const lists: Array<{ pending: readonly unknown[], rejected: readonly unknown[] }> = []
  state.subscribe(() => { lists.push(state.getSnapshot()) })
  const stopReading = readAroundBatches(shop.local, async () => lists.push(await copy.outbox()))

  shop.line.fetch = shop.direct
  await copy.sync()
  await eventually(() => state.getSnapshot().rejected.length === count)
  await stopReading()
  t.deepEqual([...new Set(lists.map(({ pending, rejected }) => pending.length + rejected.length))], [count])
})
