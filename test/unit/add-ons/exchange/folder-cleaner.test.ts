import test from 'tape'
import { DELTAS_MAX } from '../../../../lib/add-ons/exchange/folder/plan.ts'
import { SimSites, systemError } from './folder-sites.ts'

test('replaced deltas stay until their replacement has been read back', { timeout: 60_000 }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  const a = await sites.start('a')
  // A compaction writes one more file than the writes do.
  for (let i = 0; folder.all.length === i && i < 2 * DELTAS_MAX; i++) {
    await a.put(`key ${i}`)
    await a.flush()
  }
  const replacement = folder.all.at(-1) as string
  folder.before = (call, name) => { if (call === 'read' && name === replacement) throw systemError('ETIMEDOUT') }
  await sites.pass(50)
  t.ok(folder.namesOf('read').includes(replacement), 'it has tried')
  t.deepEqual(folder.namesOf('delete'), [])
  folder.before = () => {}
  await sites.pass(100)
  t.ok(folder.all.length < DELTAS_MAX / 2, `${folder.all.length} files are left`)
})
