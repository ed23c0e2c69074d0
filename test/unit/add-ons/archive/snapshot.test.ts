/** A snapshot stores the entries that the members have just compared. */
import { MemoryLevel } from 'memory-level'
import tape from 'tape'
import type { Test } from 'tape'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import { FILE_BYTES } from '../../../../lib/add-ons/archive/spool.ts'
import { RawStore } from '../../../../lib/database/raw-store.ts'
import { nodeOf, plant } from '../../../support/hidden.ts'
import { cluster, defer, eventually } from '../../../support/toolkit.ts'
import { MemoryFolder } from './memory-folder.ts'

const timeout = 120_000
const keyOf = (i: number): string => `key${String(i).padStart(6, '0')}`

/** No background scrub reads or repairs anything. */
async function filled (t: Test, count: number, value: string) {
  const trio = await cluster(t, { minConsensus: 1, scrubIntervalMs: Infinity })
  for (const { replicator } of trio.nodes) replicator.on('error', () => {})
  await trio.a.db.batch(Array.from({ length: count }, (_, i) => ({ type: 'put', key: keyOf(i), value })))
  await Promise.all(trio.nodes.map(({ db }) => db.get(keyOf(0))))
  return trio
}

async function restored (folder: MemoryFolder): Promise<Map<string, string>> {
  const into = new MemoryLevel<string, string>()
  await restore({ folder, into })
  return new Map(await into.iterator().all())
}

tape('a snapshot reads each entry once on each member', { timeout }, async t => {
  const count = 10_000
  const { b } = await filled(t, count, 'v'.repeat(100))
  const reads = new Map<RawStore, number>()
  const { entries } = RawStore.prototype
  defer(t, () => { RawStore.prototype.entries = entries })
  RawStore.prototype.entries = async function * (...args) {
    for await (const chunk of entries.apply(this, args)) {
      reads.set(this, (reads.get(this) ?? 0) + chunk.filter(([key]) => key[0] === keyOf(0).charCodeAt(0)).length)
      yield chunk
    }
  }
  const folder = new MemoryFolder()
  await archive(b.replicator, folder).close()
  t.same([...reads.values()].filter(read => read > 0), [count, count, count])
  t.equal((await restored(folder)).size, count)
})

tape('a snapshot has the writes that came between its steps', { timeout }, async t => {
  const count = 10_000
  const { a, b } = await filled(t, count, 'v'.repeat(100))
  const { scrubber } = nodeOf(b.replicator)
  const comparedReader = scrubber.comparedReader.bind(scrubber)
  let steps = 0
  const write = (value: string): Promise<void> => a.db.batch([
    ...Array.from({ length: 20 }, (_, i) => ({ type: 'put' as const, key: keyOf(500 * i + steps), value })),
    ...Array.from({ length: 20 }, (_, i) => ({ type: 'del' as const, key: keyOf(500 * i + 100 + steps) }))
  ])
  scrubber.comparedReader = signal => {
    const reader = comparedReader(signal)
    return {
      async read (range, bytes) {
        steps++
        const [read] = await Promise.all([reader.read(range, bytes), write('during')])
        await write('after')
        return read
      }
    }
  }
  const folder = new MemoryFolder()
  await archive(b.replicator, folder).close()
  t.ok(steps > 3)
  t.same(await restored(folder), new Map(await a.db.iterator().all()))
})

const large = { count: Math.ceil(1.5 * FILE_BYTES / 2 ** 18), value: 'v'.repeat(2 ** 18) }

tape('damage behind the first part of a snapshot is repaired, and not stored', { timeout }, async t => {
  const { a, b } = await filled(t, large.count, large.value)
  await a.db.put('last', 'right')
  await b.db.get('last')
  await plant(b.replicator, 'last', 'wrong')
  await plant(b.replicator, 'surplus', 'wrong')
  const folder = new MemoryFolder()
  const errors: Error[] = []
  await archive(b.replicator, folder, { onError: error => errors.push(error) }).close()
  const entries = await restored(folder)
  t.same([entries.get('last'), entries.size, errors], ['right', large.count + 1, []])
})

tape('a dispute behind the first part does not fill the folder with parts', { timeout }, async t => {
  const { a, b, c } = await filled(t, large.count, large.value)
  await c.db.close()
  await plant(b.replicator, 'last', 'wrong')
  const { scrubber } = nodeOf(b.replicator)
  const confirm = scrubber.confirm.bind(scrubber)
  let retries = 0
  scrubber.confirm = (range, signal) => confirm(range, signal).finally(() => { if (range === null) retries++ })
  const folder = new MemoryFolder()
  const codes = new Set<unknown>()
  const backup = archive(b.replicator, folder, { onError: (error: Error & { code?: unknown }) => codes.add(error.code) })
  t.ok(await eventually(() => retries > 0))
  t.same([folder.names('state').length, [...codes]], [1, ['LEVEL_NO_MAJORITY']])
  await a.db.put('last', 'decided')
  await backup.close()
  t.equal((await restored(folder)).get('last'), 'decided')
})
