import test from 'tape'
import { PIECE_BYTES } from '../../../../lib/add-ons/exchange/model/delta.ts'
import { SimSites, systemError } from './folder-sites.ts'

test("a site keeps its delta until it has read all pieces of another site's replacement", { timeout: 60_000 }, async (t) => {
  const sites = new SimSites()
  const { folder, cluster } = sites
  const [a, b] = [await sites.start('a', { direction: 'push' }), await sites.start('b')]
  await a.put('from a')
  await a.flush()
  await b.flush()
  const [own] = folder.all as [string]
  const isPiece = (name: string): boolean => name.includes('-')
  folder.before = (call, name) => { if (call === 'read' && isPiece(name)) throw systemError('ETIMEDOUT') }
  // These overwrites make b compact the whole folder, into a delta of several pieces.
  for (let i = 0; i < 20; i++) {
    await cluster.until(b.machine.db.put(`key ${i % 3}`, String(i).padEnd(0.6 * PIECE_BYTES)))
    await b.flush()
  }
  await sites.pass(45)
  t.ok(folder.namesOf('read').some(isPiece), 'it has tried to read them')
  t.ok(folder.files.has(own), 'the delta stays')
  folder.before = () => {}
  t.ok(await cluster.run(() => !folder.files.has(own), 100_000), 'until they can be read')
})

test('no virtual time passes while a large file is compressed or decompressed', { timeout: 60_000 }, async (t) => {
  const value = Array.from({ length: 20_000 }, (_, i) => i ** 3).join()
  async function exchangeValue (): Promise<unknown> {
    const sites = new SimSites()
    const [a, b] = [await sites.start('a'), await sites.start('b')]
    await sites.cluster.until(a.machine.db.put('large', value))
    await a.flush()
    await b.flush()
    t.deepEqual(await b.keys(), ['large'])
    return [sites.cluster.world.now, sites.cluster.world.events]
  }
  t.deepEqual(await exchangeValue(), await exchangeValue(), 'the same seed gives the same run')
})
