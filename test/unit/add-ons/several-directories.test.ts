import { basename, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { dump, load } from '../../../lib/add-ons/archive/index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import { defer, manual, tempDirectory } from '../../support/toolkit.ts'

test("the guide gives each of a library's directories its own data, in its own encodings", { timeout: 120_000 }, async t => {
  const guide = manual('docs/existing-programs.md')
  const folder = await tempDirectory(t)
  class InFolder extends ClassicLevel<Buffer, unknown> {
    constructor (directory: string, options = {}) { super(join(folder, directory), options) }
  }
  const [key, encodings] = [Buffer.from([255, 0]), { keyEncoding: 'buffer', valueEncoding: 'json' }]
  const directories = ['./old/messages', './old/index']
  for (const directory of directories) {
    const old = new InFolder(directory, encodings)
    await old.put(key, { directory })
    await old.sublevel('nested').put('key', directory)
    await old.close()
  }

  const printed: string[] = []
  await guide.run('merge', { ClassicLevel: InFolder, dump, load, console: { log: (...words: unknown[]) => printed.push(words.join(' ')) } })
  t.same(printed, ['messages 2 entries', 'index 2 entries'])

  const replicator = Replicator(new InFolder('./data'))
  defer(t, () => replicator.db.close())
  await runActive(replicator, 'test', async (_, term) => {
    const Level = await guide.run<typeof InFolder>('sublevels', { term, basename }, 'Level')
    for (const directory of directories) {
      const db = new Level(directory, encodings)
      t.same([await db.get(key), await db.sublevel('nested').get('key')], [{ directory }, directory])
      await db.close()
    }
  })
})
