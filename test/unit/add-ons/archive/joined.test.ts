import test from 'tape'
import { archive, verify } from '../../../../lib/add-ons/archive/index.ts'
import { allReady, createMember, Switchboard } from '../../replicator/trio.ts'
import { MemoryFolder } from './memory-folder.ts'
import { restored } from './one-node.ts'

test('a node that began alone shares the work with those that join', { timeout: 20_000 }, async (t) => {
  const board = new Switchboard()
  const folder = new MemoryFolder()
  const options = { minConsensus: 0, consistency: 'strong' } as const
  const first = createMember(t, board, 1, [], options)
  const before = archive(first.replicator, folder, { delayMs: 1e9 })
  await first.db.put('a', '1')
  await before.flush()
  const others = [2, 3].map(port => createMember(t, board, port, [1], options))
  await allReady(others)
  const after = others.map(({ replicator }) => archive(replicator, folder, { delayMs: 1e9 }))
  const running = (): number => after.filter(kept => kept.stats().running).length
  while (running() === 0) await new Promise(setImmediate)
  await first.db.put('b', '1')
  await before.flush()
  while (before.stats().running) await new Promise(setImmediate)
  t.equal(running(), 1)
  await others[after.findIndex(kept => kept.stats().running)]?.db.put('c', '1')
  for (const kept of [...after, before]) await kept.close()
  t.match(await restored(folder), /a=1 b=1 c=1$/)
  t.ok((await verify(folder)).whole)
})
